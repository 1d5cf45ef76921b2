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
		f := cmp.Or(ofEndpoint(l), ofStoppedLink(l))
		if f == nil {
			continue
		}
		f.Vhost, f.Name, f.detail = l.Vhost, l.Name, l.Kind+" "+l.Name
		if l.Kind != "shovel" {
			f.Name = cmp.Or(l.Details["exchange"], l.Details["queue"]) + " from " + l.Details["upstream"]
		}
		if l.Static {
			f.Vhost, f.Node = "", l.Node
		}
		list = append(list, *f)
	}
	return list
}

// ofStoppedLink returns the finding of a link that moves no messages, or nil.
func ofStoppedLink(l *Link) *Finding {
	trouble := either(l.State == "running", l.Blocked, l.Error)
	switch {
	case trouble == "", l.State == broker.LinkPaused && strings.Contains(trouble, api.Closed): // ofClosure covers all links
		return nil
	case l.PausedByOperator():
		return kindShovelPaused.found(Warning, "The shovel is paused", "Its messages wait at the source. Resume it on the page Links, or with amqpd shovel resume.")
	}
	noun := either(l.Kind == "shovel", "shovel", "federation link")
	trouble = strings.TrimSuffix(trouble, ".") // whoever shows a summary adds the full stop
	return kindLink.found(Critical, "The "+noun+" moves no messages: "+trouble, "Its messages wait at the source.")
}
