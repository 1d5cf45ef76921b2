package restore

import (
	"encoding/json"
	"fmt"

	"amqpd/internal/cli/importer"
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

// staysPaused reports whether a link waits for the operator after the restore. A link to another broker starts only with
// --links, because the original of this node may still run it.
func (x *restoration) staysPaused(l linkParameter) bool {
	return importer.ReachesOut(l.Value) && !x.Links
}

// linkPauses tells the node which of the archive's links stay paused.
func (x *restoration) linkPauses(links []linkParameter) (pauses []object) {
	for _, l := range links {
		pauses = append(pauses, object{"vhost": l.Vhost, "component": l.Component, "name": l.Name, "paused": x.staysPaused(l)})
	}
	return pauses
}

func (x *restoration) warnOfPausedLinks(links []linkParameter) {
	warned := false
	for _, l := range links {
		if x.staysPaused(l) {
			fmt.Fprintf(x.Err, "Warning: %s is paused, because it connects to another broker\n", l)
			warned = true
		}
	}
	if warned {
		fmt.Fprintln(x.Err, "Unless the original of this node still runs these links, start them with 'amqpd ctl resume_links'. 'amqpd restore --links' does so at once.")
	}
}
