package match

import (
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// The node's default locator applies only where arguments and policies have none, also those of the same import.
func TestAttach_DefaultLocator(t *testing.T) {
	local := amqp.Table{{Key: "x-queue-master-locator", Value: amqp.LongStr("client-local")}}
	for _, test := range []struct {
		queue        meta.Queue
		spread, home bool
	}{
		{meta.Queue{Name: "plain"}, false, true},
		{meta.Queue{Name: "plain"}, true, false},
		{meta.Queue{Name: "exclusive", Exclusive: true}, true, true},
		{meta.Queue{Name: "argument", Arguments: local}, true, true},
		{meta.Queue{Name: "policy"}, true, true},
	} {
		test.queue.Vhost, test.queue.Home = "v", "here"
		batch := meta.Batch{Commands: []meta.Command{
			meta.PutVhost{Vhost: meta.Vhost{Name: "v"}},
			meta.PutPolicy{Policy: policy.Policy{
				Vhost: "v", Name: "p", Pattern: "policy", ApplyTo: "queues", Definition: policy.Definition{"queue-master-locator": "client-local"},
			}},
			meta.PutQueue{Queue: test.queue},
		}}
		attached := Attach(batch, meta.New().View(), 0, test.spread, func(string) *Policies { return nil })
		home := attached.(meta.Batch).Commands[2].(meta.PutQueue).Queue.Home
		if (home == "here") != test.home {
			t.Errorf("%s, spread %t: the home is %q", test.queue.Name, test.spread, home)
		}
	}
}
