package nodes

import "amqpd/internal/broker"

// A node samples its own clients all the time, but those of other nodes only while somebody asks for them. To have rates in
// the first answer after a pause, each node sends the rates of its own clients together with those clients.

// Rates has the rates of one client that are not 0, per second. Its keys are the names of the counters in the HTTP API.
type Rates map[string]float64

// ClientRates has the rates of a node's connections and channels, by their names. Idle clients are left out. It is immutable.
type ClientRates struct {
	Known                 bool // false from a node that takes no samples
	Connections, Channels map[string]Rates
}

// addRates records the rates of a client, unless the client is idle.
func addRates(to map[string]Rates, client string, r Rates) {
	if r != nil {
		to[client] = r
	}
}

// A Meter knows the rates of this node's clients. Its methods return nil for an idle client.
type Meter interface {
	ConnectionRates(*broker.ConnectionView) Rates
	ChannelRates(*broker.ChannelView) Rates
}

// SetMeter makes this node send the rates of its clients to the other nodes.
func (a *All) SetMeter(m Meter) { a.meter.Store(m) }

// ClientRatesOf returns the rates that another node has sent, after a Look that wanted Clients.
func (a *All) ClientRatesOf(name string) ClientRates {
	n, found := a.own.Definitions().NodeNamed(name)
	if !found || n.ID == a.own.ID() {
		return ClientRates{}
	}
	o := a.peer(n.ID, false)
	if o == nil {
		return ClientRates{}
	}
	o.mu.RLock()
	defer o.mu.RUnlock()
	if o.snapshot == nil {
		return ClientRates{}
	}
	return o.snapshot.Rates
}
