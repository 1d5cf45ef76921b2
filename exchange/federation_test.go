package exchange

import (
	"testing"

	"amqpd/amqp"
)

func TestFederationUpstream_DropsLoopsAndLongPaths(t *testing.T) {
	r := NewRouter()
	r.Put(Exchange{Name: "x", Type: FederationUpstream, Arguments: args(ArgMaxHops, amqp.Long(2), ArgDownstreamName, "down", ArgDownstreamVhost, "v")})
	mustBind(t, r, Binding{Source: "x", Destination: "q"})
	hop := func(name, vhost string) amqp.Value { return amqp.TableOf(args("cluster-name", name, "vhost", vhost)) }
	for name, c := range map[string]struct {
		from   amqp.Value
		queues int
	}{
		"no array":               {amqp.LongStr("down"), 1},
		"one hop":                {amqp.ArrayOf(hop("other", "v")), 1},
		"another virtual host":   {amqp.ArrayOf(hop("down", "w")), 1},
		"an entry that is wrong": {amqp.ArrayOf(amqp.Long(1)), 1},
		"the downstream's own":   {amqp.ArrayOf(hop("down", "v")), 0},
		"two hops":               {amqp.ArrayOf(hop("a", "v"), hop("b", "v")), 0},
	} {
		var res Result
		headers, _ := args(HeaderReceivedFrom, c.from).MarshalBinary()
		if err := r.Route("x", &Message{Headers: headers}, &res); err != nil || len(res.Queues) != c.queues || res.Cacheable {
			t.Errorf("%s: queues %v, cacheable %t, error %v", name, res.Queues, res.Cacheable, err)
		}
	}
}

func TestFederationUpstream_NeedsMaxHops(t *testing.T) {
	for _, arguments := range []amqp.Table{nil, args(ArgMaxHops, amqp.Int32(1))} {
		if Validate(Exchange{Name: "x", Type: FederationUpstream, Arguments: arguments}, "/") == nil {
			t.Errorf("%v is accepted", arguments)
		}
	}
}
