package findings

import (
	"cmp"
	"strings"

	"amqpd/internal/api"
	"amqpd/internal/broker"
)

// Link is the snapshot of a shovel or a federation link.
type Link struct {
	broker.LinkStatus
	Blocked string // why it does not publish although it is connected
}

func ofLinks(links []Link) (list []Finding) {
	for i := range links {
		l := &links[i]
		trouble := either(l.State == "running", l.Blocked, l.Error)
		if trouble == "" || (l.State == broker.LinkPaused && strings.Contains(trouble, api.Closed)) { // ofClosure covers all links
			continue
		}
		f := kindLink.found(Critical, "The shovel moves no messages: "+trouble, "Its messages wait at the source.")
		f.Vhost, f.Name, f.detail = l.Vhost, l.Name, l.Kind+" "+l.Name
		if l.Kind != "shovel" {
			f.Name = cmp.Or(l.Details["exchange"], l.Details["queue"]) + " from " + l.Details["upstream"]
			f.Summary = "The federation link moves no messages: " + trouble
		}
		if l.Static {
			f.Vhost, f.Node = "", l.Node
		}
		list = append(list, *f)
	}
	return list
}
