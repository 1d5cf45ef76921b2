package broker

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

func TestSetQueueArguments_ActAtOnceAndStay(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := open(t, Options{DataDir: dir})
	k := dial(t, b).guest()
	a, err := b.As(Actor{User: "guest", Via: "http"}, "/")
	if err != nil {
		t.Fatal(err)
	}
	k.durable(1, "q", amqp.Table{{Key: "x-max-priority", Value: amqp.Long(3)}, {Key: "x-message-ttl", Value: amqp.Long(3_600_000)}})
	k.durable(1, "dead", nil)
	for i := range 5 {
		k.publish(1, "", "q", persistent, fmt.Sprint(i))
	}
	call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{})
	set := amqp.Table{
		{Key: "x-max-priority", Value: amqp.Long(3)}, // unchanged
		{Key: "x-max-length", Value: amqp.Long(2)},
		{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")},
		{Key: "x-dead-letter-routing-key", Value: amqp.LongStr("dead")},
	}
	if err := a.SetQueueArguments("q", set, []string{"x-message-ttl", "x-nothing"}); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		queue string
		want  int
	}{{"q", 2}, {"dead", 3}} {
		eventually(t, fmt.Sprintf("%s has %d messages", row.queue, row.want), func() bool {
			n, _ := b.queue("/", row.queue).counters()
			return n == row.want
		})
	}
	declare := amqp.QueueDeclare{Queue: "q", Durable: true, Arguments: set}
	if created, err := a.DeclareQueue(declare); err != nil || created {
		t.Errorf("declare with the new arguments: %t, %v", created, err)
	}
	k.bye()
	stop(t, b)
	b = open(t, Options{DataDir: dir})
	v, _ := b.Queue("/", "q")
	if got, _ := v.Arguments.Get("x-max-length"); !got.Equivalent(amqp.Long(2)) || v.Messages() != 2 {
		t.Errorf("after a restart %v, %d messages", v.Arguments, v.Messages())
	}
	if _, still := v.Arguments.Get("x-message-ttl"); still {
		t.Error("a removed argument is back after a restart")
	}
}

func TestSetQueueArguments_AreCheckedAsADeclareIs(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	b.classic(t, "q", amqp.Table{{Key: "x-max-priority", Value: amqp.Long(3)}, {Key: "x-dead-letter-exchange", Value: amqp.LongStr("x")},
		{Key: "x-dead-letter-routing-key", Value: amqp.LongStr("k")}})
	put(t, b, meta.PutUser{User: meta.User{Name: "u"}})
	put(t, b, meta.PutPermission{Permission: meta.Permission{User: "u", Vhost: "/", Configure: "^q", Read: "", Write: ""}})
	value := func(name string, v amqp.Value) amqp.Table { return amqp.Table{{Key: name, Value: v}} }
	b.classic(t, "s", value("x-queue-type", amqp.LongStr("stream")))
	for _, row := range []struct {
		user, queue string
		set         amqp.Table
		remove      string
		want        string
	}{
		{"guest", "none", nil, "", "404 NOT_FOUND - no queue 'none' in vhost '/'"},
		{"u", "other", nil, "", "403 ACCESS_REFUSED - access to queue 'other' in vhost '/' refused for user 'u'"},
		{"u", "q", value("x-max-length", amqp.Long(1)), "", "403 ACCESS_REFUSED - access to queue 'q' in vhost '/' refused for user 'u'"},
		{"guest", "q", value("x-max-priority", amqp.Long(4)), "", "406 PRECONDITION_FAILED - invalid arg 'x-max-priority' for queue 'q' in vhost '/': it cannot be changed"},
		{"guest", "q", nil, "x-max-priority", "406 PRECONDITION_FAILED - invalid arg 'x-max-priority' for queue 'q' in vhost '/': it cannot be changed"},
		{"guest", "q", value("x-single-active-consumer", amqp.Bool(true)), "", "406 PRECONDITION_FAILED - invalid arg 'x-single-active-consumer' for queue 'q' in vhost '/': it cannot be changed"},
		{"guest", "q", value("x-delivery-limit", amqp.Long(4)), "", "406 PRECONDITION_FAILED - invalid arg 'x-delivery-limit' for queue 'q' in vhost '/': it cannot be changed"},
		{"guest", "s", value("x-max-age", amqp.LongStr("1D")), "", "406 PRECONDITION_FAILED - invalid arg 'x-max-age' for queue 's' in vhost '/': it cannot be changed; " +
			"to change the retention of a stream, set a policy with max-age or max-length-bytes, which wins over the arguments"},
		{"guest", "q", value("x-max-length", amqp.Long(-1)), "", "406 PRECONDITION_FAILED - invalid arg 'x-max-length' for queue 'q' in vhost '/': {value_negative,-1}"},
		{"guest", "q", value("x-overflow", amqp.LongStr("burst")), "", "406 PRECONDITION_FAILED - invalid arg 'x-overflow' for queue 'q' in vhost '/': invalid_overflow"},
		{"guest", "q", nil, "x-dead-letter-exchange", "406 PRECONDITION_FAILED - invalid arg 'x-dead-letter-routing-key' for queue 'q' in vhost '/': routing_key_but_no_dlx_defined"},
	} {
		a, err := b.As(Actor{User: row.user, Via: "http"}, "/")
		if err != nil {
			t.Fatal(err)
		}
		err = a.SetQueueArguments(row.queue, row.set, []string{row.remove})
		var e *amqp.Error
		if !errors.As(err, &e) || e.Error() != row.want {
			t.Errorf("%s: %v -%s: got %v, want %s", row.queue, row.set, row.remove, err, row.want)
		}
	}
	if v, _ := b.Queue("/", "q"); len(v.Arguments) != 3 {
		t.Errorf("refused changes left %v", v.Arguments)
	}
}

// Concurrent argument changes on two nodes both take effect.
func TestSetQueueArguments_FromTwoNodes(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	nodes[0].classic(t, "q", nil)
	for i := range 100 {
		var both sync.WaitGroup
		for n, name := range []string{"x-max-length", "x-message-ttl"} {
			a, err := nodes[n].As(Actor{User: "guest", Via: "http"}, "/")
			if err != nil {
				t.Fatal(err)
			}
			both.Go(func() {
				if err := a.SetQueueArguments("q", amqp.Table{{Key: name, Value: amqp.Long(int64(i) + 100_000)}}, nil); err != nil {
					t.Error(err)
				}
			})
		}
		both.Wait()
		for _, b := range nodes {
			q, _ := b.state.View().Queue("/", "q")
			for _, f := range q.DeclaredArguments() {
				if !f.Value.Equivalent(amqp.Long(int64(i) + 100_000)) {
					t.Fatalf("round %d: %v", i, q.Arguments)
				}
			}
			if len(q.DeclaredArguments()) != 2 {
				t.Fatalf("round %d: %v", i, q.Arguments)
			}
		}
	}
}
