package exchange

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestBasis_AgreesWithRoutingAgain(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	name := func() string { return fmt.Sprint(random.IntN(6)) }
	type cached struct {
		basis  Basis
		queues []string
	}
	r, cache, kept := NewRouter(), map[string]cached{}, 0
	var res Result
	for step := range 5000 {
		before := r.Generation()
		b := Binding{Source: name(), Destination: name(), To: []DestinationKind{ToQueue, ToExchange}[random.IntN(2)]}
		switch random.IntN(7) {
		case 0, 1:
			r.Put(Exchange{Name: name(), Type: Fanout, Alternate: name()})
		case 2, 3:
			_, _ = r.Bind(b) // an exchange may be missing
		case 4:
			r.Unbind(b)
		case 5:
			r.RemoveQueue(name())
		case 6:
			r.Remove(name())
		}
		for x, c := range cache {
			switch {
			case c.basis.Outdated():
				delete(cache, x)
			case r.Route(x, new(Message), &res) != nil || !slices.Equal(res.Queues, c.queues):
				t.Fatalf("step %d: the route of %s is %v, but %v is cached", step, x, res.Queues, c.queues)
			case r.Generation() != before:
				kept++
			}
		}
		x := name()
		if r.Route(x, new(Message), &res) == nil {
			cache[x] = cached{res.Basis(), slices.Clone(res.Queues)}
		}
	}
	if kept < 100 {
		t.Errorf("only %d routes have outlasted a change", kept)
	}
}
