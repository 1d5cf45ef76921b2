package match

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

func TestAttach_SeesThePoliciesOfEarlierCommands(t *testing.T) {
	declare := func(name string) meta.Command { return meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: name}} }
	batch := meta.Batch{Commands: []meta.Command{
		meta.PutVhost{Vhost: meta.Vhost{Name: "/"}},
		declare("a.early"),
		meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "p", Pattern: "^a", ApplyTo: "queues", Definition: policy.Definition{"dead-letter-exchange": "x"}}},
		declare("a.late"),
		declare("b"),
	}}
	found := In(Attach(batch, meta.New().View(), 0, false, func(string) *Policies { return nil }))
	for name, want := range map[string]string{"a.early": "", "a.late": "p", "b": ""} {
		if got, listed := found[Object{Vhost: "/", Name: name}]; !listed || got.Ordinary != want {
			t.Errorf("%s: got %+v, want the policy %q", name, got, want)
		}
	}
}
