package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
)

// onEitherNode runs a test with the queue "to" on the node of "from", and on another. The test gets a rig for each queue's node.
func onEitherNode(t *testing.T, from, to amqp.Table, test func(t *testing.T, source, destination *transferRig)) {
	t.Parallel()
	for name, home := range map[string]int{"same node": 0, "other node": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var rigs []*transferRig
			for _, b := range new(testCluster).settle(t, 2) {
				rigs = append(rigs, &transferRig{Broker: b, t: t, k: dial(t, b).guest(), a: agentOf(t, b, "guest")})
			}
			rigs[home].k.durable(1, "to", to)
			rigs[0].k.durable(1, "from", from)
			rigs[0].k.confirms(1)
			test(t, rigs[0], rigs[home])
		})
	}
}

// The transfer goes on by itself as a client makes room, and keeps the order.
func TestTransfer_WaitsForRoom(t *testing.T) {
	onEitherNode(t, nil, amqp.Table{{Key: "x-max-length", Value: amqp.Int32(3)}}, func(t *testing.T, source, destination *transferRig) {
		source.fill(9, nil)
		id := source.begin(toQueue("to"))
		for first := 0; first < 6; first++ {
			eventually(t, "the destination is full", func() bool {
				v, _ := source.Transfer(id)
				if v.State == TransferPaused { // the test was held up for too long
					source.ResumeTransfer(id)
				}
				return v.Moved == int64(first+3) && strings.Contains(v.Error, "full")
			})
			destination.want("to", counting(first, first+3))
			destination.k.get(1, "to", true)
		}
		if v := source.await(id, TransferDone); v.Moved != 9 || v.Error != "" {
			t.Errorf("%+v", v)
		}
		destination.want("to", counting(6, 9))
	})
}

func TestTransfer_KeepsDueTimes(t *testing.T) {
	delays := amqp.Table{{Key: "x-delayed-delivery", Value: amqp.Bool(true)}}
	onEitherNode(t, delays, amqp.Table{{Key: "x-max-length", Value: amqp.Int32(2)}}, func(t *testing.T, source, destination *transferRig) {
		source.fill(3, func(i int, p *amqp.PropertyList) {
			p.Headers = amqp.Table{{Key: "x-delay", Value: amqp.Long(int64(i+1) * time.Hour.Milliseconds())}}
		})
		dueTimes := func(m *transferRig, queue string) (list []time.Time) {
			for _, b := range browseAll(t, m.a, BrowseQuery{Queue: queue, Limit: browseMaxMessages}) {
				list = append(list, b.Due)
			}
			return list
		}
		before := dueTimes(source, "from")
		if v := source.await(source.begin(toQueue("to")), TransferPaused); v.Total != 3 || v.Moved != 2 {
			t.Errorf("%+v", v)
		}
		after := append(dueTimes(destination, "to"), dueTimes(source, "from")...) // the refused message goes on waiting too
		if !slices.EqualFunc(before, after, func(a, b time.Time) bool { return !a.IsZero() && a.Sub(b).Abs() < time.Second }) {
			t.Errorf("the messages were due at %v, and are due at %v", before, after)
		}
	})
}

func TestTransfer_CountsUndecidedMessagesAsFailed(t *testing.T) {
	t.Parallel()
	m := newMoving(t, Options{}, amqp.Table{{Key: "x-prepared-messages", Value: amqp.Bool(true)}}, nil)
	m.fill(2, func(i int, p *amqp.PropertyList) {
		if i == 0 {
			p.Headers = amqp.Table{{Key: "x-prepare", Value: amqp.LongStr("id")}}
		}
	})
	if v := m.run(toQueue("to")); v.Moved != 1 || v.Failed != 1 || !strings.Contains(v.Error, "commit") {
		t.Errorf("%+v", v)
	}
	m.want("from", "0")
	m.want("to", "1")
}
