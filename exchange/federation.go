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

// federationUpstream is the fanout that a downstream broker declares in front of its federation queue. It
// keeps messages from going round in circles: it drops those that have made maxHops hops, and those
// that have been in the downstream's virtual host.
type federationUpstream struct {
	fanout
	maxHops     int64
	name, vhost string // of the downstream
}

func newFederationUpstream(x Exchange, _ env) matcher {
	hops, _ := x.Arguments.Get(ArgMaxHops)
	name, _ := x.Arguments.Get(ArgDownstreamName)
	vhost, _ := x.Arguments.Get(ArgDownstreamVhost)
	f := &federationUpstream{}
	f.maxHops, _ = hops.Int()
	f.name, _ = name.Str()
	f.vhost, _ = vhost.Str()
	return f
}

func (f *federationUpstream) match(m *Message, keys [][]byte, res *Result) {
	if from, _ := amqp.Lookup(m.Headers, HeaderReceivedFrom); from.Kind != amqp.KindArray || f.forwards(from.Data) {
		f.fanout.match(m, keys, res)
	}
}

// forwards reports whether a message with this encoded x-received-from array may make another hop.
func (f *federationUpstream) forwards(from []byte) bool {
	hops := int64(0)
	for entry := range amqp.Elements(from) {
		if hops++; entry.Kind == amqp.KindTable && hasText(entry.Data, "cluster-name", f.name) && hasText(entry.Data, "vhost", f.vhost) {
			return false
		}
	}
	return hops < f.maxHops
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
