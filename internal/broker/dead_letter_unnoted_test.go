package broker

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// mark gives the queue "source" a mark for "work", as release 0.6.0 does.
func mark(t *testing.T, b *Broker) {
	t.Helper()
	put(t, b, b.queue("/", "source").def.Load().SetOwedTo(meta.OwedTo{Set: true, HasKey: true, Key: "work"}))
}

// The marked exchange gets what the queue has inherited, and then nothing more.
func TestMark_LastsAsLongAsInheritedMessages(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		n := fillSource(k, nil)
		mark(t, b)
		k.bye()
		stop(t, b)
		b, k = reopen(t, b)
		time.Sleep(time.Minute)
		put(t, b, policyOf("source", false, policy.Definition{"max-length": int64(0)}))
		time.Sleep(time.Minute)
		k.publish(1, "", "source", persistent, "later")
		takeNumbered(k, "work", n, true)
		if d := b.queue("/", "source").def.Load(); d.OwedTo().Set {
			t.Errorf("the queue still has the arguments %v", d.Arguments)
		}
	})
}

// Release 0.6.0 may have left rejected messages in a queue with a mark. They must neither end with the queue nor leave before
// their TTL, because they look like delayed jobs.
func TestMark_KeepsDeliveredMessagesFromExpiringWithTheirQueue(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", fields("x-expires", 5000, "x-message-ttl", 600_000))
		k.durable(1, "work", nil)
		k.publish(1, "", "source", persistent, "delivered")
		k.get(1, "source", false)
		mark(t, b)
		for range 2 { // the second finds it retired
			k.bye()
			stop(t, b)
			b, k = reopen(t, b)
			elapse(time.Minute)
			wantReady(t, b, "work", 0)
		}
		elapse(10 * time.Minute)
		k.wantGets("work", "delivered")
	})
}

// A client that sets the mark itself would publish to its exchange.
func TestMark_NeedsPermissionForItsExchange(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: ".*", Write: "^q$", Read: ".*"}})
		k.guest().send(1, &amqp.QueueDeclare{Queue: "q", Durable: true, Arguments: fields(meta.OwedExchangeArgument, "amq.fanout")})
		refusal := want[amqp.ChannelClose](k, 1)
		if refusal.ReplyCode != 403 {
			t.Errorf("the declare fails with %+v", refusal)
		}
	})
}

// Whoever may configure a queue needs no permission for the exchange of its policy, whether or not it is marked.
func TestMark_DoesNotBlockAChangeOfArguments(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", nil)
		mark(t, b)
		put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: ".*", Write: "^source$", Read: ".*"}})
		err := operator(t, b).SetQueueArguments("source", fields("x-message-ttl", 1000), nil)
		marked := b.queue("/", "source").def.Load().OwedTo().Set
		if err != nil || !marked {
			t.Errorf("marked %t: %v", marked, err)
		}
	})
}

// An import or a federation link may copy a mark to a queue that would never get one itself.
func TestMark_LeavesATransientQueue(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "work", nil)
		put(t, b, markedSource(b, false))
		time.Sleep(time.Minute)
		put(t, b, policyOf("source", false, policy.Definition{"max-length": int64(0)}))
		k.publish(1, "", "source", persistent, "0")
		sourceDepth(k)
		takeNumbered(k, "work", 0, true)
	})
}

// markedSource returns the command with which an import creates a queue that is marked for "work".
func markedSource(b *Broker, durable bool) meta.PutQueue {
	q := meta.Queue{Vhost: "/", Name: "source", Kind: "classic", Durable: durable, Home: b.store.Node()}
	q.Arguments = q.SetOwedTo(meta.OwedTo{Set: true, HasKey: true, Key: "work"}).Changed()
	return meta.PutQueue{Queue: q}
}

// The messages of a backup are inherited too, although their numbers are new. Their limit may outlast the restore.
func TestMark_LastsAsLongAsRestoredMessages(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "work", nil)
		put(t, b, meta.RecordRestoring(true))
		put(t, b, markedSource(b, true))
		synctest.Wait()
		for i := range 10 {
			k.publish(1, "", "source", persistent, fmt.Sprint(i))
		}
		sourceDepth(k)
		put(t, b, meta.RecordRestoring(false))
		time.Sleep(time.Minute)
		put(t, b, policyOf("source", false, policy.Definition{"max-length": int64(0)}))
		time.Sleep(time.Minute)
		k.publish(1, "", "source", persistent, "later")
		sourceDepth(k)
		takeNumbered(k, "work", 10, true)
	})
}
