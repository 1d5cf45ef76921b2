package mgmt

import (
	"net/http"

	"amqpd/internal/broker"
	"amqpd/internal/plumbing/steady"
	"amqpd/mgmt/jsonshape"
)

// discardFields say what a queue has discarded. They are amqpd extensions.
var discardFields = omitIfQueueUnknown(jsonshape.Of[*queueRow]{
	{"discarded", func(q *queueRow) value { return byReason(q.now().Discarded().All) }},
	{"discarded_dead_lettered", func(q *queueRow) value { return byReason(q.now().Discarded().DeadLettered) }},
	{"recent_loss_percent", func(q *queueRow) value {
		percent, _ := q.loss()
		return integer(percent)
	}},
	{"recent_loss_reason", func(q *queueRow) value {
		_, reason := q.loss()
		return jsonshape.StringOrMissing(reason)
	}},
	{"dead_letter_exchange_missing", func(q *queueRow) value { return boolean(q.lacksDeadLetterExchange()) }},
})

func (q *queueRow) loss() (percent int64, reason string) {
	if q.isStream() { // what it refuses is sent again
		return 0, ""
	}
	d := q.now().Discarded()
	return d.Loss(steady.Now().UnixMilli())
}

// lacksDeadLetterExchange reports whether the queue names a dead-letter exchange that does not exist.
func (q *queueRow) lacksDeadLetterExchange() bool {
	name, _ := q.now().EffectivePolicy["dead-letter-exchange"].(string)
	if argument, set := q.def.Arguments.Get("x-dead-letter-exchange"); set {
		name, _ = argument.Str()
	}
	if name == "" || q.isStream() {
		return false
	}
	_, exists := q.shared.all.Definitions().Exchange(q.def.Vhost, name)
	return !exists
}

// noDiscards is shared by all queues without any, so that a long list allocates nothing for them.
var noDiscards = namedCounts(broker.DiscardCounts{})

func byReason(counts broker.DiscardCounts) value {
	if counts == (broker.DiscardCounts{}) {
		return noDiscards
	}
	return namedCounts(counts)
}

func namedCounts(counts broker.DiscardCounts) value {
	var o object
	for i, reason := range broker.DiscardReasons() {
		o = append(o, m(reason, integer(counts[i])))
	}
	return of(o)
}

// unroutable lists the exchange's latest unroutable keys. It asks the other nodes only if there are any.
func (x *exchangeRow) unroutable() value {
	counts := x.c.s.nodes.ExchangeStats(x.Vhost, x.Name)
	if counts[broker.DropUnroutable]+counts[broker.ReturnUnroutable] == 0 {
		return missing
	}
	return x.c.unroutable([]string{x.Vhost}, x.Name)
}

// getUnroutable handles GET /api/unroutable and /api/unroutable/{vhost}.
func getUnroutable(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	var names []string
	for _, v := range vhosts {
		names = append(names, v.Name)
	}
	return c.respond(http.StatusOK, func(e *encoder) { e.Value(c.unroutable(names), nil) })
}

// unroutable lists the unroutable keys of the clients that the caller may see and, without their senders, those that
// the caller may read.
func (c *call) unroutable(vhosts []string, exchanges ...string) value {
	var rows []value
	for _, u := range c.s.broker.Unroutable(vhosts, exchanges...) {
		from := u.Client
		if !c.sees(from.User) {
			a, err := c.s.broker.AsUser(c.actor(), c.user, c.peer(), u.Vhost)
			if err != nil || !a.MayReadKey(u.Exchange, string(u.Key)) {
				continue
			}
			from.User, from.Connection, from.ProvidedName = "", "", ""
		}
		rows = append(rows, of(obj(m("vhost", str(u.Vhost)), m("exchange", str(u.Exchange)), m("routing_key", str(string(u.Key))),
			m("count", integer(u.Count)), m("last_at", integer(u.Last)), m("returned", boolean(u.Returned)),
			m("user", str(from.User)), m("protocol", str(from.Protocol)), m("dead_lettered_by", jsonshape.StringOrMissing(from.DeadLetteredBy)),
			m("connection", jsonshape.StringOrMissing(from.Connection)), m("connection_name", jsonshape.StringOrMissing(from.ProvidedName)))))
	}
	return list(rows...)
}
