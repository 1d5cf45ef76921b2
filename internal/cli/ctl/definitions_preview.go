package ctl

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// importPreviewTimeout limits the wait for the preview of an import, whose file may be large.
const importPreviewTimeout = time.Minute

// previewRoute returns the path of the preview for the path of an import.
func previewRoute(route string) string { return "/api/preview" + strings.TrimPrefix(route, "/api") }

// lacksPreviews reports whether a preview has failed because the broker is a RabbitMQ.
func lacksPreviews(err error) bool {
	return hasStatus(err, http.StatusNotFound) || hasStatus(err, http.StatusMethodNotAllowed)
}

// tryImport implements import_definitions --dry-run. It prints what the import would add and change, and its warnings.
func (c *call) tryImport(route string, file []byte) error {
	var preview changePreview
	err := c.node.do(c.ctx, http.MethodPost, previewRoute(route)+"?page_size=1", bytes.NewReader(file), &preview)
	if lacksPreviews(err) {
		return fail(exitUnavailable, "--dry-run needs amqpd, and this broker has no previews. Nothing has been imported.")
	}
	if err != nil {
		return err
	}
	var plan struct {
		Adds            string
		Updates, Queues []string
	}
	err = c.node.do(c.ctx, http.MethodPost, strings.Replace(route, "/definitions", "/import-plan", 1), bytes.NewReader(file), &plan)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "  add     %s\n", cmp.Or(plan.Adds, "nothing"))
	for _, line := range plan.Updates {
		fmt.Fprintf(c.Out, "  update  %s\n", line)
	}
	for _, line := range plan.Queues {
		fmt.Fprintf(c.Out, "  set     %s\n", line)
	}
	for _, line := range preview.Links {
		fmt.Fprintf(c.Out, "  start   %s\n", line)
	}
	c.warnOf(&preview, nil)
	return c.say("This was a dry run, so nothing has changed.")
}
