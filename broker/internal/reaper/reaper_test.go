package reaper

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/broker/internal/parttest"
	"amqpd/cluster/meta"
	"amqpd/protocol"
)

// fakeHost is a node that leads all queues, which have had consumers and have none now.
type fakeHost struct {
	*parttest.Member
	online atomic.Bool
	stamp  atomic.Int64
}

func (h *fakeHost) SessionStamp(*meta.Vhost, string) int64 { return h.stamp.Load() }
func (*fakeHost) Consumers(uint64) (int, bool, bool)       { return 0, true, true }
func (h *fakeHost) DeleteIfUnused(ids []uint64)            { _ = h.Apply(meta.DeleteQueues{IDs: ids}) }
func (h *fakeHost) ChangeBindings(c []meta.Command) error  { return h.Apply(meta.Batch{Commands: c}) }

func (h *fakeHost) Connected(string, []string) (map[string]bool, error) {
	return map[string]bool{"client": h.online.Load()}, nil
}

// A shared queue ends when its last member has been offline for its expiry, counted from the last sign of it.
func TestSharedQueue_EndsAfterItsLastMember(t *testing.T) {
	const expiry, name = time.Minute, protocol.SharedQueuePrefix + "g" + protocol.SharedQueueSuffix
	for sign, give := range map[string]func(*fakeHost){
		"a connection": func(h *fakeHost) {
			h.online.Store(true)
			time.Sleep(2 * expiry)
			h.online.Store(false)
		},
		"a connection between two checks": func(h *fakeHost) { h.stamp.Add(1) },
		"a partition": func(h *fakeHost) {
			h.CutOff()
			time.Sleep(2 * expiry)
			h.Reconnect()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := parttest.NewCluster(t, 1)
			h := &fakeHost{Member: c.Members[0]}
			member := amqp.Table{
				{Key: protocol.MemberArgument, Value: amqp.LongStr("client")},
				{Key: protocol.MemberExpiresArgument, Value: amqp.Long(expiry.Milliseconds())},
			}
			c.Apply(t, meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: name, Durable: true, Kind: "classic", Home: "0"}},
				meta.NewBind(meta.Binding{Vhost: "/", Source: "amq.topic", DestinationType: "queue", Destination: name, Arguments: member}))
			go Run(h.Node, h, 0)
			time.Sleep(expiry / 2)
			give(h)
			for _, want := range []bool{true, false} {
				time.Sleep(expiry - reapInterval)
				if _, exists := h.Node.View().Queue("/", name); exists != want {
					t.Errorf("after %s the queue exists: %t, want %t", sign, exists, want)
				}
			}
		})
	}
}
