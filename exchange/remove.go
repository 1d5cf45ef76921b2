package exchange

// Removal describes the side effects of removing an exchange or a queue.
type Removal struct {
	// Bindings lists the removed bindings: the incoming ones and, for an exchange, the outgoing ones.
	Bindings []Binding
	// Spent lists the auto-delete exchanges that lost their last binding. The caller must remove them,
	// which may in turn affect other auto-delete exchanges.
	Spent []string
}

// Remove deletes an exchange with its incoming and outgoing bindings. It does nothing if the exchange
// does not exist.
func (r *Router) Remove(name string) Removal {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.exchanges[name]
	if n == nil {
		return Removal{}
	}
	gone := r.unlinkAll(n.from.list(), n)
	inward := r.unlinkAll(n.self.to.list(), n)
	gone.Bindings = append(gone.Bindings, inward.Bindings...)
	gone.Spent = inward.Spent
	delete(r.exchanges, name)
	r.dests.drop(n.self)
	r.changed(n)
	return gone
}

// unlinkAll removes the bindings in list. except, the exchange being removed, is never reported in
// Spent.
func (r *Router) unlinkAll(list []*bound, except *node) Removal {
	gone := Removal{Bindings: make([]Binding, 0, len(list))}
	for _, b := range list {
		gone.Bindings = append(gone.Bindings, b.binding())
		r.unlink(b)
		if b.source != except && b.source.spent() {
			gone.Spent = append(gone.Spent, b.source.self.name)
		}
	}
	return gone
}

// InUse reports whether the exchange is the source of a binding, in which case exchange.delete with
// if-unused fails (amqp-behaviour §3.3).
func (r *Router) InUse(name string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	n := r.exchanges[name]
	return n != nil && n.from.count > 0
}

func (n *node) spent() bool { return n.x.AutoDelete && n.used && n.from.count == 0 }
