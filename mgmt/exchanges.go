package mgmt

import (
	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/timeseries"
)

// exchangeRow is one row of the exchange list (management-api §8.6).
type exchangeRow struct {
	*meta.Exchange
	c       *call
	windows timeseries.Windows
}

func (x *exchangeRow) messageStats() value {
	counts := x.c.s.nodes.ExchangeStats(x.Vhost, x.Name)
	read := x.c.s.sampler.Exchange(x.Vhost, x.Name, x.windows)
	return read.MessageStats(&counts, timeseries.GroupExchange, timeseries.GroupUnroutable)
}

var exchangeNoStats = jsonshape.Of[*exchangeRow]{
	{"name", func(x *exchangeRow) value { return str(x.Name) }},
	{"vhost", func(x *exchangeRow) value { return str(x.Vhost) }},
	{"type", func(x *exchangeRow) value { return str(x.Type) }},
	{"durable", func(x *exchangeRow) value { return boolean(x.Durable) }},
	{"auto_delete", func(x *exchangeRow) value { return boolean(x.AutoDelete) }},
	{"internal", func(x *exchangeRow) value { return boolean(x.Internal) }},
	{"arguments", func(x *exchangeRow) value { return shownArguments(x.Arguments, x.c.s.broker.Generation()) }},
	{"policy", func(x *exchangeRow) value {
		return jsonshape.StringOrMissing(x.c.s.broker.ExchangePolicy(x.Vhost, x.Name))
	}},
	{"user_who_performed_action", func(*exchangeRow) value { return str("rmq-internal") }},
	{"without_effect", func(x *exchangeRow) value {
		if x.c.s.broker.KnownExchangeType(x.Type) {
			return missing
		}
		return str("amqpd does not have exchanges of type " + x.Type + ", so it routes nothing")
	}},
}

var exchangeShape = append(exchangeNoStats[:len(exchangeNoStats):len(exchangeNoStats)],
	jsonshape.Field[*exchangeRow]{"message_stats", (*exchangeRow).messageStats})

// singleExchangeShape adds two fields that RabbitMQ fills only with rates_mode detailed, and those that
// are too expensive for a list.
var singleExchangeShape = append(exchangeShape[:len(exchangeShape):len(exchangeShape)], jsonshape.Of[*exchangeRow]{
	{"incoming", func(*exchangeRow) value { return list() }},
	{"outgoing", func(*exchangeRow) value { return list() }},
	{"unroutable", (*exchangeRow).unroutable},
	{"unmatched_keys", func(x *exchangeRow) value {
		if keys := x.c.s.broker.UnmatchedKeys(x.Vhost, x.Name); len(keys) > 0 {
			return strs(keys)
		}
		return missing
	}},
	{"messages_delayed", func(x *exchangeRow) value {
		if n, delays := x.c.s.broker.DelayedInCluster(x.Vhost, x.Name); delays {
			return integer(int64(n))
		}
		return missing
	}},
}...)

// getExchanges handles GET /api/exchanges and /api/exchanges/{vhost}.
func getExchanges(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	w, err := c.windows(listRangeFault)
	if err != nil {
		return err
	}
	c.all(0)
	var rows []*exchangeRow
	for _, v := range vhosts {
		for x := range c.view().Exchanges(v.Name) {
			rows = append(rows, &exchangeRow{x, c, w})
		}
	}
	s := exchangeShape
	if c.disableStats() {
		s = exchangeNoStats
	}
	return paged(c, s, rows, func(x *exchangeRow) string { return x.Name })
}

// getExchange handles GET /api/exchanges/{vhost}/{exchange}.
func getExchange(c *call) error {
	w, err := c.windows(rangeFault)
	if err != nil {
		return err
	}
	x, ok := c.view().Exchange(c.path("vhost"), c.exchange("exchange"))
	if !ok {
		return notFound()
	}
	c.all(0)
	return single(c, singleExchangeShape, &exchangeRow{x, c, w})
}

// putExchange handles PUT /api/exchanges/{vhost}/{exchange}.
func putExchange(c *call) error {
	a, b, err := c.agentAndBody()
	if err != nil {
		return err
	}
	m := amqp.ExchangeDeclare{Exchange: c.exchange("exchange")}
	if m.Type, err = b.text("type", "direct"); err != nil {
		return err
	}
	if err := b.flags(flagTo{"durable", &m.Durable}, flagTo{"auto_delete", &m.AutoDelete}, flagTo{"internal", &m.Internal}); err != nil {
		return err
	}
	if m.Arguments, err = b.table("arguments"); err != nil {
		return err
	}
	if _, err := c.nodeFor(b); err != nil { // only validated: exchanges exist on all nodes
		return err
	}
	if m.Exchange == "" {
		return unauthorised("Access refused.")
	}
	isNew, err := a.DeclareExchange(m)
	if err != nil {
		return err
	}
	return c.created(isNew)
}

// deleteExchange handles DELETE /api/exchanges/{vhost}/{exchange}.
func deleteExchange(c *call) error {
	name := c.exchange("exchange")
	if _, ok := c.view().Exchange(c.path("vhost"), name); !ok {
		return notFound()
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	if name == "" {
		return unauthorised("Access refused.")
	}
	if err := a.DeleteExchange(name, c.query("if-unused") == "true"); err != nil {
		return err
	}
	return c.noContent()
}
