package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"amqpd/internal/importer"
	"amqpd/internal/nodeclient"
	"amqpd/internal/operation"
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

// linkPause is the pause of the target's links for one restore.
type linkPause struct {
	*restoration
	supported  bool // false while a node is of a release that cannot pause links
	unfinished bool // an earlier restore had paused them
}

// pauseLinks returns when no link of the target runs.
func (x *restoration) pauseLinks() (*linkPause, error) {
	var answer struct{ Unfinished bool }
	err := x.Node.Do(x.Ctx, http.MethodPost, "/api/restore/begin", object{}, &answer)
	if !nodeclient.HasStatus(err, http.StatusNotFound) && !nodeclient.HasStatus(err, http.StatusMethodNotAllowed) && !nodeclient.HasStatus(err, http.StatusNotImplemented) {
		return &linkPause{x, true, answer.Unfinished}, err
	}
	var links []object
	if err := x.Get("/api/links", &links); err != nil && !nodeclient.HasStatus(err, http.StatusNotFound) {
		return nil, err
	}
	if len(links) > 0 {
		return nil, operation.Fail(operation.ExitUnavailable, "the node's shovels and federation links cannot be paused until all nodes are upgraded; "+
			"upgrade them, or delete the links. Nothing was changed.")
	}
	return &linkPause{restoration: x}, nil
}

// undo ends the pause of a restore that has touched no message.
func (p *linkPause) undo() error {
	if !p.supported || p.unfinished {
		return nil
	}
	return p.Node.Do(context.WithoutCancel(p.Ctx), http.MethodPost, "/api/restore/end", object{}, nil)
}

// end sets the archive's links and ends the pause. Those to other brokers start only with --links, because the
// original of this node may still run them.
func (p *linkPause) end(links []linkParameter) error {
	var set, waiting []linkParameter
	var pauses []object
	for _, l := range links {
		waits := importer.ReachesOut(l.Value) && !p.Links
		if waits {
			waiting = append(waiting, l)
		}
		if !waits || p.supported {
			set = append(set, l)
		}
		pauses = append(pauses, object{"vhost": l.Vhost, "component": l.Component, "name": l.Name, "paused": waits})
	}
	if len(set) > 0 {
		if err := p.Post("/api/definitions", object{"parameters": set}); err != nil {
			return err
		}
	}
	if !p.supported {
		for _, l := range waiting {
			fmt.Fprintf(p.Err, "Warning: %s is left out, because it connects to another broker and this release cannot pause it; --links restores it\n", l)
		}
		return nil
	}
	if err := p.Post("/api/restore/end", object{"links": pauses}); err != nil || len(waiting) == 0 {
		return err
	}
	for _, l := range waiting {
		fmt.Fprintf(p.Err, "Warning: %s is paused, because it connects to another broker\n", l)
	}
	fmt.Fprintln(p.Err, "Unless the original of this node still runs these links, start them with 'amqpd ctl resume_links'. 'amqpd restore --links' does so at once.")
	return nil
}
