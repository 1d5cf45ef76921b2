package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"amqpd/internal/archive"
	"amqpd/internal/link"
)

// linkParameter is a shovel, an upstream or a set of upstreams in a definitions file.
type linkParameter struct {
	Vhost     string          `json:"vhost"`
	Component string          `json:"component"`
	Name      string          `json:"name"`
	Value     json.RawMessage `json:"value"`
}

func (p linkParameter) String() string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", p.Component, p.Name, p.Vhost)
}

// reachesOut reports whether the value of a link's parameter may name another broker.
func reachesOut(value json.RawMessage) bool {
	return slices.ContainsFunc(link.URIsIn("", value), func(u link.URI) bool { return !u.Local() })
}

// linkPause is the pause of the target's links for one restore.
type linkPause struct {
	*call
	supported  bool // false while a node is of a release that cannot pause links
	unfinished bool // an earlier restore had paused them
}

// pauseLinks returns when no link of the target runs.
func (c *call) pauseLinks() (*linkPause, error) {
	var answer struct{ Unfinished bool }
	err := c.node.do(c.ctx, http.MethodPost, "/api/restore/begin", object{}, &answer)
	if !hasStatus(err, http.StatusNotFound) && !hasStatus(err, http.StatusMethodNotAllowed) && !hasStatus(err, http.StatusNotImplemented) {
		return &linkPause{c, true, answer.Unfinished}, err
	}
	var links []object
	if err := c.get("/api/links", &links); err != nil && !hasStatus(err, http.StatusNotFound) {
		return nil, err
	}
	if len(links) > 0 {
		return nil, fail(exitUnavailable, "the node's shovels and federation links cannot be paused until all nodes are upgraded; "+
			"upgrade them, or delete the links. Nothing was changed.")
	}
	return &linkPause{call: c}, nil
}

// undo ends the pause of a restore that has touched no message.
func (p *linkPause) undo() error {
	if !p.supported || p.unfinished {
		return nil
	}
	return p.node.do(context.WithoutCancel(p.ctx), http.MethodPost, "/api/restore/end", object{}, nil)
}

// end sets the archive's links and ends the pause. Those to other brokers start only with --links, because the
// original of this node may still run them.
func (p *linkPause) end(links []linkParameter) error {
	var set, waiting []linkParameter
	var pauses []object
	for _, l := range links {
		waits := reachesOut(l.Value) && !p.flag("links")
		if waits {
			waiting = append(waiting, l)
		}
		if !waits || p.supported {
			set = append(set, l)
		}
		pauses = append(pauses, object{"vhost": l.Vhost, "component": l.Component, "name": l.Name, "paused": waits})
	}
	if len(set) > 0 {
		if err := p.post("/api/definitions", object{"parameters": set}); err != nil {
			return err
		}
	}
	if !p.supported {
		for _, l := range waiting {
			fmt.Fprintf(p.Err, "Warning: %s is left out, because it connects to another broker and this release cannot pause it; --links restores it\n", l)
		}
		return nil
	}
	if err := p.post("/api/restore/end", object{"links": pauses}); err != nil || len(waiting) == 0 {
		return err
	}
	for _, l := range waiting {
		fmt.Fprintf(p.Err, "Warning: %s is paused, because it connects to another broker\n", l)
	}
	fmt.Fprintln(p.Err, "Unless the original of this node still runs these links, start them with 'amqpd ctl resume_links'. 'amqpd restore --links' does so at once.")
	return nil
}

// setPositions tells the target how far the shovels of an archive had come.
func (c *call) setPositions(m *archive.Manifest) error {
	for names := range slices.Chunk(slices.Collect(maps.Keys(m.Positions)), 1000) {
		some := object{}
		for _, name := range names {
			some[name] = m.Positions[name]
		}
		if err := c.post("/api/restore/positions", some); err != nil {
			return err
		}
	}
	return nil
}

// resumeLinks implements rabbitmqctl resume_links.
func resumeLinks(c *call) error {
	c.banner("Starting the shovels and federation links that a restore has paused ...")
	return c.post("/api/restore/resume-links", object{})
}
