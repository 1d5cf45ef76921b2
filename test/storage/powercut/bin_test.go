package powercut

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/policy"
	"amqpd/store"
	"amqpd/test/internal/must"
)

// The power fails before each write while a backlog is removed in every way and brought back. After each cut, undoing whatever
// the bin has must bring back every message, and nothing else may hold a reference.
func TestPowerCut_Bin(t *testing.T) {
	const messages = 40
	cut := newImager()
	n, err := start(t, cut.drive(), store.SyncAlways)
	must.OK(t, err)
	c, ch := n.channel()
	_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	must.OK(t, err)
	must.OK(t, ch.Tx())
	for i := range messages {
		must.OK(t, ch.Publish("", "q", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%0500d", i)}))
	}
	must.OK(t, ch.TxCommit())
	cut.arm()
	limit := meta.Policy{Vhost: "/", Name: "limit", Pattern: "q", ApplyTo: "queues", Definition: policy.Definition{"max-length": int64(5)}}
	for _, mistake := range []func() error{
		func() error { return withoutCount(ch.QueuePurge("q", false)) },
		func() error { return withoutCount(ch.QueueDelete("q", false, false, false)) },
		func() error { return n.Apply(meta.PutPolicy{Policy: limit}) },
		func() error {
			for range messages {
				d, _, err := ch.Get("q", false)
				must.OK(t, errors.Join(err, d.Reject(false)))
			}
			return ch.TxCommit()
		},
		func() error {
			keep := meta.Policy{Vhost: "/", Name: "limit", Pattern: "q", ApplyTo: "queues", Definition: policy.Definition{"bin-keeps": "all"}}
			must.OK(t, n.Apply(meta.PutPolicy{Policy: keep}))
			for range messages {
				d, _, err := ch.Get("q", false)
				must.OK(t, errors.Join(err, d.Ack(false)))
			}
			return ch.TxCommit()
		},
		func() error { return n.Apply(meta.DeleteVhost{Name: "/"}) },
	} {
		must.OK(t, mistake())
		if undone := n.undoAll(); undone != 1 {
			t.Fatalf("the mistake has left %d removals", undone)
		}
	}
	_ = c.Close() // it has ended with its virtual host
	n.stop()
	t.Logf("%d images", len(cut.images))
	for i, image := range cut.images {
		checkBinImage(t, i, image, messages)
	}
}

func withoutCount(_ int, err error) error { return err }

var binOperator = broker.Actor{Operator: true}

// undoAll lifts the limit, undoes all removals, and returns their number.
func (n *node) undoAll() int {
	n.t.Helper()
	_ = n.Apply(meta.DeletePolicy{Vhost: "/", Name: "limit"}) // there may be none
	u := n.administrator()
	list, _ := n.Removals(u, broker.BinScope{}, "")
	for _, r := range list {
		to := broker.UndoRequest{Access: true}
		if r.Reason == api.Undefined { // the deletion was durable, and its record was not
			must.OK(n.t, n.Apply(meta.PutVhost{Vhost: meta.Vhost{Name: "/"}}))
			to.To = "q"
		}
		if r.Fates[api.Acked] > 0 {
			to.Only.Fates = slices.Collect(maps.Keys(r.Fates))
		}
		done, err := n.Undo(n.t.Context(), u, r.ID, to)
		if err != nil || len(done.Problems) > 0 {
			n.t.Fatalf("the undo of %+v: %+v, %v", r, done, err)
		}
	}
	return len(list)
}

func checkBinImage(t *testing.T, number int, image *disk.MemoryFS, messages int) {
	n, err := start(t, image, store.SyncAlways)
	must.OK(t, err)
	defer n.stop()
	n.undoAll()
	agent, err := n.As(binOperator, "/")
	must.OK(t, err)
	got, err := agent.GetMessages("q", 3*messages, 1000, broker.SettleAck)
	must.OK(t, err)
	arrived, unflagged := map[string]int{}, map[string]int{}
	for _, m := range got {
		arrived[string(m.Body)]++
		if !m.Redelivered {
			unflagged[string(m.Body)]++
		}
	}
	for i := range messages {
		body := fmt.Sprintf("%0500d", i)
		if arrived[body] == 0 || unflagged[body] > 1 {
			t.Fatalf("image %d: message %d has arrived %d times, %d of them without a flag", number, i, arrived[body], unflagged[body])
		}
	}
	must.OK(t, n.Verify())
	must.Within(t, timeout, func() error {
		if left := n.Store().References; left > 0 {
			return fmt.Errorf("image %d: %d references are left", number, left)
		}
		return nil
	})
}
