package broker

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol/refusal"
	"amqpd/queue"
)

// A reason depends neither on the queue's name, nor on the node that has the queue.
func TestRefusals_ReasonsIgnoreTheText(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	name := "a' node is reached " + strings.Repeat("x", 230) // the end of each reply text is cut off
	home := dial(t, nodes[0]).guest()
	home.durable(1, name, nil)
	selecting := func(n int) *amqp.BasicConsume {
		return &amqp.BasicConsume{Queue: name, Arguments: fields("x-selector", fmt.Sprint("n = ", n))}
	}
	for n := range queue.MaxViews {
		call[amqp.BasicConsumeOk](home, 1, selecting(n))
	}
	for _, b := range nodes {
		for reason, request := range map[refusal.Reason]amqp.Method{
			refusal.NotFound:     &amqp.BasicGet{Queue: name + "2"},
			refusal.Limit:        selecting(-1),
			refusal.Locked:       &amqp.BasicConsume{Queue: name, Exclusive: true},
			refusal.Routine:      &amqp.QueueDelete{Queue: name, IfUnused: true},
			refusal.Inequivalent: &amqp.QueueDeclare{Queue: name},
		} {
			k := dial(t, b).guest()
			call[amqp.ChannelClose](k, 1, request)
			k.bye()
			if !slices.ContainsFunc(b.Refusals().Rows(), func(r refusal.Row) bool { return r.Reason == reason }) {
				t.Errorf("%s has not counted %T as %s", b.NodeName(), request, reason)
			}
		}
	}
	home.bye()
}

func TestRefusals_PermissionsAreAudited(t *testing.T) {
	t.Parallel()
	trail := &auditTrail{}
	b := open(t, Options{Audit: trail.logger(slog.LevelInfo)})
	put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: "^$", Write: "^$", Read: "^$"}})
	for object, request := range map[string]amqp.Method{
		"a": &amqp.QueueDeclare{Queue: "a"}, "b": &amqp.BasicGet{Queue: "b"}, "c": &amqp.ExchangeDelete{Exchange: "c"},
	} {
		k := dial(t, b).guest()
		call[amqp.ChannelClose](k, 1, request)
		call[amqp.ChannelOpenOk](k, 2, &amqp.ChannelOpen{})
		call[amqp.ChannelClose](k, 2, request)
		if line := trail.one(t, "access", object); line["outcome"] != "refused" || line["user"] != "guest" || line["vhost"] != "/" {
			t.Errorf("line %v", line)
		}
	}
}
