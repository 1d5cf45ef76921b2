package findings

import (
	"testing"
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/nodes"
)

func TestSigns_BeginAndFade(t *testing.T) {
	all := []nodes.Node{{Signs: broker.Signs{
		Deleted: []broker.DeletedQueue{{Cause: "auto_delete", Durable: true, Messages: 8, At: noon}, {Cause: "queue_expired", Messages: 1, At: noon}},
		Idle: []broker.IdleConnections{
			{Count: 150, Base: 5, Rises: 30, RoseAt: noon}, {Count: 900, Base: 5, Rises: 2, RoseAt: noon}, {Count: 900, Base: 880, Rises: 9, RoseAt: noon},
		},
	}}}
	wantFindings(t, ofSigns(all, noon), "^warning queue_deleted: .*8 messages.*auto-delete", "^info .*x-expires", "^warning connection_leak: .*150")
	wantFindings(t, ofSigns(all, noon+leakQuiet.Milliseconds()), "^info queue_deleted", "^info queue_deleted")
}

func TestQueue_NamesAReconnection(t *testing.T) {
	q := queueWith(waiting)
	q.ConsumerLeft, q.LastConsumerUser = earlier(time.Minute), "ann"
	q.Idle = []broker.IdleConnections{{Newest: earlier(time.Hour)}}
	q.Idle[0].Vhost, q.Idle[0].User = "/", "ann"
	wantFindings(t, q.Findings(), `ago. ann}]$`)
	q.Idle[0].Newest = earlier(58 * time.Second)
	wantFindings(t, q.Findings(), "2 s later, and has no consumer")
}

func TestSigns_OfOrdinarySetupsAreNoWarnings(t *testing.T) {
	s := threeNodes()
	s.Nodes[0].Signs = broker.Signs{
		Deleted:   []broker.DeletedQueue{{Name: "reply.0b5e7c1a-93f2-4d6e", Durable: true, Messages: 1, At: noon}},
		Idle:      []broker.IdleConnections{{Count: 150, Base: 5, Rises: 9, RoseAt: noon}, {Count: 5200, Base: 5000, Rises: 90, RoseAt: noon}},
		SlowSyncs: 2,
	}
	wantFindings(t, Check(s), "^info queue_deleted", "^info connection_leak", "^info connection_leak")
}
