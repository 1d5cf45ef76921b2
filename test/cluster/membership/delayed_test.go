package membership

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// reminders publishes to the delayed exchange "later", consumes from its queue "due", and keeps the ledger.
type reminders struct {
	t     *testing.T
	next  atomic.Int64
	ended atomic.Bool // the load is to stop

	mu        sync.Mutex
	confirmed []string        // guarded by mu: message IDs
	arrived   map[string]int  // guarded by mu
	unflagged map[string]bool // guarded by mu: those that arrived without the redelivered flag
}

func newReminders(t *testing.T, n *node.Node) *reminders {
	n.Ask("PUT", "/api/exchanges/%2F/later", `{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"fanout"}}`)
	n.Ask("PUT", "/api/queues/%2F/due", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	n.Ask("POST", "/api/bindings/%2F/e/later/q/due", `{}`)
	return &reminders{t: t, arrived: map[string]int{}, unflagged: map[string]bool{}}
}

// publish sends a message whose body is its earliest time of arrival, and reports whether it was confirmed.
func (r *reminders) publish(ch *amqp.Channel, delay time.Duration) bool {
	id := strconv.FormatInt(r.next.Add(1), 10)
	c, err := ch.PublishWithDeferredConfirm("later", "", false, false, amqp.Publishing{
		MessageId: id, DeliveryMode: amqp.Persistent, Headers: amqp.Table{"x-delay": delay.Milliseconds()},
		Body: strconv.AppendInt(nil, time.Now().Add(delay).UnixMicro(), 10),
	})
	if err != nil || !c.Wait() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.confirmed = append(r.confirmed, id)
	return true
}

// consume records deliveries through n until its connection ends.
func (r *reminders) consume(n *node.Node) {
	deliveries, err := n.Channel().Consume("due", "", false, false, false, false, nil)
	must.OK(r.t, err)
	go func() {
		for d := range deliveries {
			r.record(&d)
			_ = d.Ack(false)
		}
	}()
}

func (r *reminders) record(d *amqp.Delivery) {
	due, _ := strconv.ParseInt(string(d.Body), 10, 64)
	if early := time.Until(time.UnixMicro(due)); early > 0 {
		r.t.Errorf("message %s is %v early", d.MessageId, early)
	}
	if delay, _ := d.Headers["x-delay"].(int32); delay >= 0 || d.Headers["x-amqpd-due"] != nil {
		r.t.Errorf("message %s has the headers %v", d.MessageId, d.Headers)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !d.Redelivered && r.unflagged[d.MessageId] {
		r.t.Errorf("message %s came twice without the redelivered flag", d.MessageId)
	}
	r.arrived[d.MessageId]++
	r.unflagged[d.MessageId] = r.unflagged[d.MessageId] || !d.Redelivered
}

// await waits until holds, which is called with mu held, returns true.
func (r *reminders) await(what string, holds func() bool) {
	r.t.Helper()
	must.Await(r.t, func() (bool, any) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if holds() {
			return true, nil
		}
		return false, fmt.Sprintf("waiting for %s: %d were confirmed, %d have arrived", what, len(r.confirmed), len(r.arrived))
	})
}

// audit waits for all confirmed messages.
func (r *reminders) audit() {
	r.t.Helper()
	repeats := 0
	r.await("all messages", func() bool {
		repeats = 0
		for _, n := range r.arrived {
			repeats += n - 1
		}
		return !slices.ContainsFunc(r.confirmed, func(id string) bool { return r.arrived[id] == 0 })
	})
	r.t.Logf("%d messages were confirmed, and there were %d repeats", len(r.confirmed), repeats)
}

// delayLeader waits until exactly one node counts delayed messages, and returns it.
func delayLeader(t *testing.T, nodes []*node.Node) *node.Node {
	t.Helper()
	var holders []*node.Node
	must.Await(t, func() (bool, any) {
		holders = slices.DeleteFunc(slices.Clone(nodes), func(n *node.Node) bool {
			return bytes.Contains(node.Ask(t, n.Metrics, "GET", "/metrics", ""), []byte("\namqpd_delayed_messages 0\n"))
		})
		if len(holders) != 1 {
			return false, fmt.Sprintf("%d nodes count delayed messages", len(holders))
		}
		if text := nodes[0].Ask("GET", "/api/cluster", ""); bytes.Count(text, []byte(`"copies_in_sync":2`)) != len(nodes) {
			return false, "the replicas are not in sync: " + string(text)
		}
		return true, nil
	})
	return holders[0]
}

// The leader of a delayed exchange is killed DELAYED_FAILOVERS times under load. Messages keep arriving while it
// is down, and none is lost or early.
func TestDelayedExchangeFailsOver(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	r := newReminders(t, nodes[0])
	var load sync.WaitGroup
	defer r.ended.Store(true)
	attach := func(n *node.Node) {
		r.consume(n)
		ch := n.Channel()
		must.OK(t, ch.Confirm(false))
		load.Go(func() {
			for i, pace := 0, time.Tick(5*time.Millisecond); !r.ended.Load() && !ch.IsClosed(); i++ {
				r.publish(ch, time.Duration(1+i*37%2000)*time.Millisecond)
				<-pace
			}
		})
	}
	for _, n := range nodes {
		attach(n)
	}
	for range node.Setting(t, "DELAYED_FAILOVERS", 1) {
		from := r.next.Load()
		r.await("more publishes", func() bool { return r.next.Load() > from+200 })
		leader := delayLeader(t, nodes)
		leader.Kill()
		killedAt := r.next.Load()
		r.await("a message from after the kill", func() bool {
			for id := r.next.Load(); id > killedAt; id-- {
				if r.arrived[strconv.FormatInt(id, 10)] > 0 {
					return true
				}
			}
			return false
		})
		leader.Restart()
		attach(leader)
	}
	r.ended.Store(true)
	load.Wait()
	r.audit()
}

// Delayed messages from before and during a rolling upgrade outlast the loss of their leader after it.
func TestDelayedExchangeRollingUpgrade(t *testing.T) {
	t.Parallel()
	nodes := mixed.Release(t).StartCluster(t, 3).Nodes
	r := newReminders(t, nodes[0])
	// One message outlasts the test, so that the leader shows however slow the machine is.
	nodes[0].Ask("POST", "/api/exchanges/%2F/later/publish",
		`{"routing_key":"","payload":"","payload_encoding":"string","properties":{"delivery_mode":2,"headers":{"x-delay":3600000}}}`)
	for _, upgraded := range nodes {
		for _, n := range nodes {
			ch := n.Channel()
			must.OK(t, ch.Confirm(false))
			for i := range 100 {
				if !r.publish(ch, time.Duration(i+1)*200*time.Millisecond) {
					t.Fatal("a message was not confirmed")
				}
			}
		}
		upgraded.Stop()
		upgraded.SetBinary(amqpd)
		upgraded.Restart()
		r.consume(upgraded)
	}
	// The leader too must have handed its own messages over. Otherwise they wait on its disk until it returns.
	for _, n := range nodes {
		must.Await(t, func() (bool, any) {
			text := n.Ask("GET", "/api/cluster", "")
			return bytes.Count(text, []byte(`"holds_delayed_messages":false`)) == len(nodes), string(text)
		})
	}
	delayLeader(t, nodes).Kill()
	r.audit()
}
