package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// previewTimeout limits the wait for a preview.
const previewTimeout = 10 * time.Second

// changePreview is the part of the node's preview of a change that a command prints.
type changePreview struct {
	Warnings []string
	Links    []string
	Notes    []struct{ Reason, Text string }
	Fixes    []struct {
		Text   string
		Policy struct {
			Name       string
			Priority   int64
			Definition json.RawMessage
		}
	}
	Queues struct {
		Governed int
		Dropping int `json:"drops_messages"`
	}
}

// preview asks the node what a change will do. The result is empty if the node cannot say, as RabbitMQ cannot. The
// change is then made as before, and reports its own errors.
func (c *call) preview(path string, body any) changePreview {
	p, _ := c.previewWithin(previewTimeout, path, body)
	return p
}

// previewWithin is preview with a timeout of the caller's choice. It also returns why the result is empty.
func (c *call) previewWithin(timeout time.Duration, path string, body any) (p changePreview, err error) {
	if deadline, limited := c.ctx.Deadline(); limited { // leave time for the change itself
		timeout = min(timeout, time.Until(deadline)/3)
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	if err := c.node.do(ctx, http.MethodPost, path+"?page_size=1", body, &p); err != nil {
		return changePreview{}, err
	}
	return p, nil
}

// warnOf prints on standard error what a change costs, where a policy does not apply, and the ways out. definition is that of the
// policy that was set, or nil.
func (c *call) warnOf(p *changePreview, definition json.RawMessage) {
	var keys struct {
		Mode string `json:"ha-mode"`
	}
	_ = json.Unmarshal(definition, &keys) // without a definition there is no mode
	mirrorsNothing := keys.Mode != "" && p.Queues.Governed == 0
	warnings := p.Warnings
	for _, note := range p.Notes {
		// Someone chose the priorities, so scripts that layer their policies stay quiet, unless mirroring is in vain.
		isIntended := note.Reason == "lower_priority" && !mirrorsNothing
		if !isIntended && note.Reason != "same_settings" {
			warnings = append(warnings, note.Text)
		}
	}
	if len(warnings) == 0 {
		return
	}
	for _, text := range warnings {
		fmt.Fprintf(c.Err, "Warning: %s\n", text)
	}
	for _, fix := range p.Fixes {
		fmt.Fprintf(c.Err, "Hint: %s Set “%s” with --priority %d and the definition %s\n",
			fix.Text, fix.Policy.Name, fix.Policy.Priority, compact(fix.Policy.Definition))
	}
}
