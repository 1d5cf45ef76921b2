package exchange

import "amqpd/amqp"

// The arguments of an x-federation-upstream exchange, and the header that lists the brokers that a
// federated message has come from, the latest first.
const (
	ArgMaxHops         = "x-max-hops"
	ArgDownstreamName  = "x-downstream-name"
	ArgDownstreamVhost = "x-downstream-vhost"
	HeaderReceivedFrom = "x-received-from"
)

// Downstream is the receiving end of a federation link.
type Downstream struct {
	MaxHops     int64
	Name, Vhost string // its cluster's name, and its virtual host
}

// Accepts reports whether a message with these encoded headers may go to the downstream. It may not if it
// has made MaxHops hops, or has been there before.
func (d *Downstream) Accepts(headers []byte) bool {
	from, _ := amqp.Lookup(headers, HeaderReceivedFrom)
	if from.Kind != amqp.KindArray {
		return true
	}
	hops := int64(0)
	for entry := range amqp.Elements(from.Data) {
		if hops++; entry.Kind == amqp.KindTable && hasText(entry.Data, "cluster-name", d.Name) && hasText(entry.Data, "vhost", d.Vhost) {
			return false
		}
	}
	return hops < d.MaxHops
}

// federationUpstream is the fanout that a downstream declares in front of its federation queue. It keeps
// messages from going round in circles.
type federationUpstream struct {
	fanout
	to Downstream
}

func newFederationUpstream(x Exchange, _ env) matcher {
	hops, _ := x.Arguments.Get(ArgMaxHops)
	name, _ := x.Arguments.Get(ArgDownstreamName)
	vhost, _ := x.Arguments.Get(ArgDownstreamVhost)
	f := &federationUpstream{}
	f.to.MaxHops, _ = hops.Int()
	f.to.Name, _ = name.Str()
	f.to.Vhost, _ = vhost.Str()
	return f
}

func (f *federationUpstream) match(m *Message, keys [][]byte, res *Result) {
	if f.to.Accepts(m.Headers) {
		f.fanout.match(m, keys, res)
	}
}

// hasText reports whether a field of an encoded table is the given long string.
func hasText(table []byte, key, want string) bool {
	v, _ := amqp.Lookup(table, key)
	text, is := v.Str()
	return is && string(text) == want
}

func checkMaxHops(args amqp.Table) *amqp.Error {
	switch v, given := args.Get(ArgMaxHops); {
	case !given:
		return errArgument("Argument %s missing", ArgMaxHops)
	case v.Kind() != amqp.KindLong:
		return errArgument("Argument %s must be of type long", ArgMaxHops)
	}
	return nil
}
