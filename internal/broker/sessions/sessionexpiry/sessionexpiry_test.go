package sessionexpiry

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// fakeHost is a node that leads all queues, which have had consumers and have none now.
type fakeHost struct {
	*parttest.Member
	online       atomic.Bool
	stamp        atomic.Int64
	connectsLate atomic.Bool // the client connects when its session has just been found expired
}

func (h *fakeHost) SessionStamp(*meta.Vhost, string) int64 { return h.stamp.Load() }
func (*fakeHost) Consumers(uint64) (int, bool, bool)       { return 0, true, true }
func (*fakeHost) MayOwe(uint64) bool                       { return true }

func (h *fakeHost) DeleteIfUnused(_ *meta.View, ids []uint64) {
	_ = h.Apply(meta.DeleteQueues{IDs: ids})
}

func (h *fakeHost) ChangeBindings(c []meta.Command) error {
	if len(c) > 0 && h.connectsLate.Swap(false) {
		h.stamp.Add(1)
	}
	return h.Apply(meta.Batch{Commands: c})
}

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
		"a connection during the removal": func(h *fakeHost) {
			h.connectsLate.Store(true)
			for h.connectsLate.Load() {
				time.Sleep(reapInterval / 2)
			}
		},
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

// Only its node knows the dead letters of a session's queue, so the queue is retired until that returns.
func TestSessionQueue_IsRetiredWhileItsNodeIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := parttest.NewCluster(t, 2)
		h := &fakeHost{Member: c.Members[0]}
		down, _ := h.Node.View().Node("1")
		c.Apply(t, meta.PutQueue{Queue: meta.Queue{
			Vhost: "/", Name: protocol.SessionQueuePrefix + "s", Durable: true, Kind: "classic", Home: down.ID,
			Arguments: amqp.Table{{Key: "x-expires", Value: amqp.Long(60_000)}},
		}}, meta.FenceNode{ID: down.ID, Process: down.Process})
		r := reaper{node: h.Node, host: h}
		for _, retired := range []bool{false, false, true} {
			r.read(h.Node.View())
			r.expireUnavailable()
			q, exists := h.Node.View().QueueByID(1)
			if !exists || q.Retired() != retired {
				t.Fatalf("the queue is %+v, want it retired: %t", q, retired)
			}
			time.Sleep(40 * time.Second)
		}
	})
}
