package ctl

import (
	"bytes"
	"fmt"
	"io"
	"net/http"

	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/textfile"
)

// checkDefinitionsVhost fails unless --vhost names a virtual host of the node.
func (c *call) checkDefinitionsVhost() error {
	if c.vhost == "" { // the path would be that of all definitions
		return c.misused("--vhost cannot be empty.")
	}
	err := c.get(path("vhosts", c.vhost)+"?columns=name", nil)
	if hasStatus(err, http.StatusNotFound) {
		return noVhost(c.vhost)
	}
	return err
}

// scopeImport returns the route and the body of an import that --vhost may limit.
//
// The export of one virtual host names none, and goes into the virtual host of the flag. The export of a whole broker is
// reduced to the items of that virtual host, because the route of one virtual host would put the queues of all into it.
func (c *call) scopeImport(file io.Reader) (route string, body io.Reader, err error) {
	if !c.own.Changed("vhost") {
		return "/api/definitions", file, nil
	}
	raw, err := io.ReadAll(file)
	if err != nil {
		return "", nil, err
	}
	text, err := textfile.JSON(raw)
	if err != nil {
		return "", nil, fail(exitData, "%s", err)
	}
	part, err := archive.PartOfVhost(text, c.vhost)
	switch {
	case err != nil:
		return "", nil, fail(exitData, "the definitions are not valid JSON: %s", err)
	case part.Unowned > 0 && part.LeftOut > 0:
		return "", nil, fail(exitData, "some objects in the definitions name no virtual host, and others name another one than '%s', so nothing was imported", c.vhost)
	case c.vhost == "" || part.Unowned > 0 || part.Items+part.LeftOut == 0:
		return path("definitions", c.vhost), bytes.NewReader(text), c.checkDefinitionsVhost()
	case part.Items == 0:
		return "", nil, fail(exitData, "the definitions have nothing of vhost '%s', so nothing was imported", c.vhost)
	}
	fmt.Fprintf(c.Err, "Only vhost '%s' is imported, without users and global parameters. That leaves out %s of other virtual hosts.\n",
		c.vhost, counted(int64(part.LeftOut), "object"))
	return "/api/definitions", bytes.NewReader(part.Definitions), nil
}
