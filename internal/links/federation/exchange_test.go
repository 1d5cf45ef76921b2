package federation

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/policy"
	"amqpd/store"
)

// AMQP does not tell a link that something was deleted upstream, so it would seem to run and get no messages.
func TestExchangeLink_RepairsItsUpstream(t *testing.T) {
	checkInterval = 10 * time.Millisecond
	b, err := broker.Open(broker.Options{NodeName: "amqpd@test", DataDir: t.TempDir(), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	defer func() { must(b.Stop(t.Context())) }()
	remote := meta.PutExchange{Exchange: meta.Exchange{Vhost: "/", Name: "remote", Type: "topic", Durable: true}}
	must(b.Apply(meta.Batch{Commands: []meta.Command{
		remote,
		meta.Bind{Binding: meta.Binding{Vhost: "/", Source: "amq.topic", Destination: "amq.fanout", DestinationType: "exchange", Key: "k"}},
		meta.PutParameter{Parameter: meta.Parameter{
			Vhost: "/", Component: ComponentUpstream, Name: "u", Value: []byte(`{"uri":"amqp://","exchange":"remote","reconnect-delay":0}`),
		}},
		meta.PutPolicy{Policy: meta.Policy{
			Vhost: "/", Name: "p", Pattern: "^amq.topic$", ApplyTo: "all", Definition: policy.Definition{policy.FederationUpstream: "u"},
		}},
	}}))
	Run(b, slog.New(slog.DiscardHandler), pki.Options{})
	helper := func() string {
		t.Helper()
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
			if b.Links()[0].State != StateRunning {
				continue
			}
			if list := slices.Collect(b.Definitions().BindingsFrom("/", "remote")); len(list) == 1 {
				return list[0].Destination
			}
		}
		t.Fatalf("the upstream exchange is not bound: %+v", b.Links())
		return ""
	}
	helper()
	must(b.Apply(meta.Batch{Commands: []meta.Command{meta.DeleteExchange{Vhost: "/", Name: "remote"}, remote}}))
	must(b.Apply(meta.DeleteExchange{Vhost: "/", Name: helper()}))
	helper()
	must(b.Apply(meta.DeleteExchange{Vhost: "/", Name: "remote"}))
	helper()
}
