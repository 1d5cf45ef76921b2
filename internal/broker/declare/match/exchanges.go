package match

import (
	"sync"

	"amqpd/exchange"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Exchanges remembers the policies of a virtual host's exchanges, so that a change tries only the patterns that it has
// changed. The zero value is ready, and it is safe for concurrent use.
type Exchanges struct {
	results sync.Map // *Result by name
}

// Find is Policies.Find for an exchange.
func (e *Exchanges) Find(ps *Policies, name string) *Result {
	known, _ := e.results.Load(name)
	before, _ := known.(*Result)
	switch {
	case before == nil:
		return ps.Find(name, policy.TargetExchange)
	case before.By == ps:
		return before
	}
	return ps.FindAgain(name, policy.TargetExchange, before)
}

// Apply remembers the policies of an exchange. It returns the exchange for a router, with the alternate exchange from
// its argument or policy.
func (e *Exchanges) Apply(d *meta.Exchange, f *Result) exchange.Exchange {
	e.results.Store(d.Name, f)
	return exchange.Exchange{
		Name: d.Name, Type: d.Type, Durable: d.Durable, AutoDelete: d.AutoDelete, Internal: d.Internal,
		Arguments: d.Arguments, Alternate: policy.ResolveExchange(d.Arguments, f.Ordinary).AlternateExchange,
	}
}

// Forget drops a deleted exchange.
func (e *Exchanges) Forget(name string) { e.results.Delete(name) }
