package match

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

func TestExchanges_AgreeWithMatchingAll(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	digit := func() string { return fmt.Sprint(r.IntN(4)) }
	view := meta.New().View().After(meta.PutVhost{Vhost: meta.Vhost{Name: "/"}})
	var e Exchanges
	var ps *Policies
	matched := 0
	for step := range 500 {
		if r.IntN(3) == 0 {
			view = view.After(meta.DeletePolicy{Vhost: "/", Name: digit()})
		} else {
			definition := policy.Definition{"alternate-exchange": digit()}
			view = view.After(meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: digit(), Pattern: digit(), ApplyTo: "exchanges", Definition: definition}})
		}
		ps = Compile(ps, 0, view, "/")
		for range 20 { // so some exchanges miss a change
			name := digit() + digit()
			got := e.Find(ps, name)
			if want := ps.Find(name, policy.TargetExchange); *got != *want {
				t.Fatalf("step %d: %s has %v, want %v", step, name, got.Ordinary, want.Ordinary)
			}
			if e.Apply(&meta.Exchange{Name: name}, got).Alternate != "" {
				matched++
			}
		}
	}
	if matched == 0 {
		t.Error("no policy has applied")
	}
}
