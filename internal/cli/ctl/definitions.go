package ctl

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"amqpd/internal/cli/backup"
	"amqpd/internal/cli/binnotes"
	"amqpd/internal/cli/importer"
	"amqpd/internal/cli/operation"
)

// exportDefinitions implements rabbitmqctl export_definitions. The file is written atomically.
func exportDefinitions(c *call) error {
	if format := c.text("format"); format != "" && format != "json" {
		return fail(exitData, "definitions are exported as json")
	}
	file, route := c.args[0], "/api/definitions"
	if c.own.Changed("vhost") {
		if err := c.checkDefinitionsVhost(); err != nil {
			return err
		}
		route = path("definitions", c.vhost)
	}
	var exported bytes.Buffer
	if file == "-" {
		if err := c.get(route, io.MultiWriter(c.Out, &exported)); err != nil {
			return err
		}
		if !outputsMerged() { // a warning would end up in the JSON
			c.warnOfHashes(&exported)
		}
		return c.say("")
	}
	if info, err := os.Stat(filepath.Dir(file)); err != nil || !info.IsDir() {
		return c.badArgument(": Directory " + filepath.Dir(file) + " does not exist")
	}
	c.banner(`Exporting definitions in JSON to a file at "%s" ...`, file)
	isCreated := false
	_, _, err := backup.ReplaceFile(file, func(w io.Writer) (complete bool, err error) {
		isCreated = true
		return true, c.get(route, io.MultiWriter(w, &exported))
	})
	if operation.CodeOf(err) == operation.ExitUsage {
		return fail(exitUsage, "%s", err)
	}
	if err != nil && !isCreated {
		return fail(exitData, "%s", err)
	}
	if err != nil {
		return err
	}
	c.warnOfHashes(&exported)
	return nil
}

// outputsMerged reports whether standard output and standard error are the same file, as after 2>&1 or docker exec -t.
func outputsMerged() bool {
	out, outErr := os.Stdout.Stat()
	diagnostics, err := os.Stderr.Stat()
	return outErr == nil && err == nil && os.SameFile(out, diagnostics)
}

// warnOfHashes names the users that an import of exported definitions would lock out of a RabbitMQ.
func (c *call) warnOfHashes(exported io.Reader) {
	var definitions struct{ Users []map[string]any }
	_ = json.NewDecoder(exported).Decode(&definitions) // the export itself has succeeded
	var names []string
	for _, user := range definitions.Users {
		if importer.OnlyAmqpdChecks(user) {
			names = append(names, text(user["name"]))
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(c.Err, "Warning: RabbitMQ cannot check the PBKDF2 password hashes of '%s'. Importing these definitions there "+
			"locks those users out; amqpd migrate --to keeps the passwords that they have there\n", strings.Join(names, "', '"))
	}
}

// importDefinitions implements rabbitmqctl import_definitions.
func importDefinitions(c *call) error {
	if format := c.text("format"); format != "" && format != "json" {
		return fail(exitData, "definitions are imported as json")
	}
	from := c.In
	if len(c.args) == 0 || c.args[0] == "-" {
		c.banner("Importing definitions in JSON from standard input ...")
	} else {
		f, err := os.Open(c.args[0])
		if err != nil {
			return c.badArgument(": File " + c.args[0] + " does not exist")
		}
		defer f.Close()
		c.banner(`Importing definitions in JSON from a file at "%s" ...`, c.args[0])
		from = f
	}
	body := bufio.NewReader(from)
	_, err := body.Peek(1)
	if errors.Is(err, io.EOF) { // usually the result of a failed export
		return fail(exitData, "the definitions are zero-sized")
	}
	route, scoped, err := c.scopeImport(body)
	if err != nil {
		return err
	}
	file, err := io.ReadAll(scoped) // the preview and the import both need it
	if err != nil {
		return err
	}
	if c.flag("dry-run") {
		return importError(c.tryImport(route, file))
	}
	preview, previewErr := c.previewWithin(importPreviewTimeout, previewRoute(route), bytes.NewReader(file))
	c.watchBin(binnotes.Scope{}, preview.Queues.Dropping > 0)
	if err := c.post(route, bytes.NewReader(file)); err != nil {
		return importError(err)
	}
	if previewErr != nil && !lacksPreviews(previewErr) {
		fmt.Fprintf(c.Err, "Warning: it is not known whether the import has cost messages or replicas, because its preview failed: %v\n", previewErr)
	}
	c.warnOf(&preview, nil)
	return c.say("Successfully started definition import. This process is asynchronous and can take some time.")
}

// importError gives the node's refusal of an import the words and the exit code of rabbitmqctl.
func importError(err error) error {
	var vhost string
	if _, missing := fmt.Sscanf(fmt.Sprint(err), "{:no_such_vhost, :%s", &vhost); missing == nil {
		return noVhost(strings.TrimSuffix(vhost, "}"))
	}
	if hasStatus(err, http.StatusBadRequest) {
		return fail(exitData, "%s", html.UnescapeString(err.Error()))
	}
	return err
}
