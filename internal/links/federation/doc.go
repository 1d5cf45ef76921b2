// Package federation fetches messages from other brokers into local exchanges and queues, as RabbitMQ's
// plugin of that name does. It says the same on the wire, so the other broker may be either.
//
// # Terms
//
// An upstream is a parameter that names another broker. A policy federates an exchange or a queue, the
// downstream, from some upstreams. A link joins one downstream to one upstream. It is an AMQP client of
// both, and the broker decides on which node it runs (broker.LinkKind). A session is the life of one pair of
// connections: after any error the link closes both and starts a new session.
//
// # An exchange link
//
//	upstream:    exchange ─► "Q A" or "Q B" ─► queue Q
//	                                             │ link
//	downstream:                               exchange ─► queues
//
// The link copies the downstream's bindings to the upstream, so only wanted messages travel. Q collects
// them while the link is down. Each session binds a new exchange and then deletes the previous one, which
// drops the bindings that went away in the meantime without a gap for the others.
//
// # A queue link
//
// The link consumes from the upstream queue, behind its other consumers, and only while a consumer of
// the local queue has nothing to do.
package federation
