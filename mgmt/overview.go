package mgmt

import (
	"bytes"
	"cmp"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"amqpd/exchange"
	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
	"amqpd/mgmt/timeseries"
)

// overview is the data behind GET /api/overview (management-api §8.1).
type overview struct {
	c      *call
	read   timeseries.Reader
	totals broker.Totals // restricted to what the caller may see
	all    bool          // the caller sees everything
}

// overviewAlways holds the fields that are also shown with disable_stats.
var overviewAlways = jsonshape.Of[*overview]{
	{"management_version", (*overview).rabbitMQVersion},
	{"rates_mode", func(*overview) value { return str("basic") }},
	{"sample_retention_policies", func(*overview) value { return timeseries.RetentionPolicies }},
	{"exchange_types", func(o *overview) value { return exchangeTypes(o.c.s.broker) }},
	{"product_version", (*overview).rabbitMQVersion},
	{"product_name", func(*overview) value { return str("RabbitMQ") }},
	{"rabbitmq_version", (*overview).rabbitMQVersion},
	{"cluster_name", func(o *overview) value { return str(o.c.s.broker.ClusterName()) }},
	{"waits_for", func(o *overview) value { return o.c.waitsFor() }},
	{"cluster_tags", (*overview).clusterTags},
	{"node_tags", (*overview).nodeTags},
	{"erlang_version", func(*overview) value { return str(erlangVersion) }},
	{"erlang_full_version", func(o *overview) value { return fullVersion(o.c.s.broker.Version()) }},
	{"amqpd_version", func(o *overview) value { return str(o.c.s.broker.Version()) }},
	{"crypto_lib_version", func(*overview) value { return str(runtime.Version()) }},
	{"default_queue_type", func(o *overview) value { return queueType(o.c.s.broker.DefaultQueueType("")) }},
	{"is_op_policy_updating_enabled", func(o *overview) value { return boolean(!o.c.s.restrictions.NoOperatorPolicyChanges) }},
	{"release_series_support_status", func(*overview) value { return str("supported") }},
	{"disable_stats", func(o *overview) value { return boolean(o.c.disableStats()) }},
	{"enable_queue_totals", func(o *overview) value { return boolean(o.c.query("enable_queue_totals") == "true") }},
	{"node", func(o *overview) value {
		if !o.all {
			return missing
		}
		return str(o.c.s.broker.NodeName())
	}},
}

func (o *overview) rabbitMQVersion() value { return str(o.c.s.broker.RabbitMQVersion()) }

// clusterTags returns the cluster's labels. RabbitMQ exports them as an object, or as an empty list.
func (o *overview) clusterTags() value {
	if p, set := o.c.view().GlobalParameter(meta.ClusterTags); set && bytes.HasPrefix(p.Value, []byte("{")) {
		return of(jsonshape.JSONText(p.Value))
	}
	return of(obj())
}

func (o *overview) nodeTags() value {
	tags := obj()
	for _, name := range slices.Sorted(maps.Keys(o.c.s.nodeTags)) {
		tags = append(tags, m(name, str(o.c.s.nodeTags[name])))
	}
	return of(tags)
}

// fullVersion stands in for the description of the Erlang runtime.
func fullVersion(amqpd string) value { return str("amqpd " + amqpd + " (" + runtime.Version() + ")") }

// erlangVersion is the Erlang release of the RabbitMQ whose responses were recorded. amqpd has no
// Erlang, but tools parse the field.
const erlangVersion = "25.2.3"

var overviewShape = append(overviewAlways[:len(overviewAlways):len(overviewAlways)], jsonshape.Of[*overview]{
	{"message_stats", func(o *overview) value {
		stats := o.read.MessageStats(&o.totals.Stats, timeseries.GroupAll)
		if stats.IsMissing() {
			return of(obj())
		}
		return stats
	}},
	{"churn_rates", func(o *overview) value {
		// Churn is counted by node, so it includes the work of other tenants. A caller who may not see that gets zeros,
		// because some clients fail without the field.
		var churn broker.Churn
		if o.all {
			churn = o.c.s.nodes.Churn()
		}
		return of(o.read.MeasureAll(timeseries.ChurnReadings(&churn), o.read.Data))
	}},
	{"queue_totals", func(o *overview) value {
		return of(indivisible{o.read.MeasureAll(timeseries.LengthReadings(&o.totals, &o.read), o.read.Lengths)})
	}},
	{"object_totals", (*overview).objectTotals},
	{"statistics_db_event_queue", func(*overview) value { return integer(0) }},
	{"listeners", func(o *overview) value {
		if !o.all {
			return missing
		}
		return listeners(o.c.s.nodes)
	}},
	{"amqp_listeners", (*overview).amqpListeners},
	{"alarms", func(o *overview) value { return alarms(o.c.s.nodes.Nodes()) }},
	{"contexts", func(o *overview) value {
		if !o.all {
			return missing
		}
		return webContexts(o.c.s.nodes.Nodes()...)
	}},
}...)

// overviewNoStats is the shape used with disable_stats.
var overviewNoStats = append(overviewAlways[:len(overviewAlways):len(overviewAlways)],
	jsonshape.Field[*overview]{"object_totals", (*overview).objectTotals})

// getOverview handles GET /api/overview.
func getOverview(c *call) error {
	w, err := c.windows(rangeFault)
	if err != nil {
		return err
	}
	o := &overview{c: c, all: c.isMonitor(), read: c.s.sampler.Total(w)}
	o.totals = c.all(0).Totals()
	if !o.all {
		o.read = o.sumVisible(w)
	}
	if c.disableStats() {
		return single(c, overviewNoStats, o)
	}
	return single(c, overviewShape, o)
}

// getVersion handles GET /api/version, whose response is a JSON string.
func getVersion(c *call) error {
	return c.file("application/json", []byte(str(c.s.broker.RabbitMQVersion()).JSON()))
}

// getMessageSizes handles GET /api/message-sizes. The last bucket has no up_to.
func getMessageSizes(c *call) error {
	var sum broker.MessageSizes
	for _, n := range c.all(0).Nodes() {
		for i, count := range n.MessageSizes.Counts {
			sum.Counts[i] += count
		}
	}
	var buckets jsonshape.Array
	for i, count := range sum.Counts {
		bound := missing
		if i < len(sum.Counts)-1 {
			bound = integer(sum.Bound(i))
		}
		buckets = append(buckets, of(obj(m("up_to", bound), m("count", integer(count)))))
	}
	return c.allColumns(buckets)
}

// sumVisible restricts the totals to the virtual hosts and connections that the caller may see, and
// returns their combined history.
func (o *overview) sumVisible(w timeseries.Windows) timeseries.Reader {
	c := o.c
	o.totals = broker.Totals{}
	var visible []string
	for v := range c.view().Vhosts() {
		if !c.mayEnter(v.Name) {
			continue
		}
		t, ok := c.s.nodes.VhostTotals(v.Name)
		if !ok {
			continue
		}
		for i, n := range t.Stats {
			o.totals.Stats[i] += n
		}
		o.totals.Ready, o.totals.Unacked = o.totals.Ready+t.Ready, o.totals.Unacked+t.Unacked
		o.totals.Letters += t.Letters
		o.totals.Delayed, o.totals.Prepared = o.totals.Delayed+t.Delayed, o.totals.Prepared+t.Prepared
		o.totals.Queues, o.totals.Consumers = o.totals.Queues+t.Queues, o.totals.Consumers+t.Consumers
		visible = append(visible, v.Name)
	}
	o.totals.Connections, o.totals.Channels = 0, 0
	c.all(nodes.Clients).EachConnection(func(v *broker.ConnectionView) bool {
		if v.User == c.user.Name {
			o.totals.Connections++
			o.totals.Channels += v.Channels
		}
		return true
	})
	return c.s.sampler.VhostSum(visible, w)
}

// objectTotals counts the objects of each kind. Consumers are omitted unless the caller sees
// everything.
func (o *overview) objectTotals() value {
	exchanges, queues := o.countVisible()
	if o.c.disableStats() {
		return of(indivisible{obj(m("connections", integer(o.totals.Connections)), m("exchanges", integer(exchanges)), m("queues", integer(queues)))})
	}
	consumers := missing
	if o.all {
		consumers = integer(o.totals.Consumers)
	}
	return of(indivisible{obj(m("channels", integer(o.totals.Channels)), m("connections", integer(o.totals.Connections)),
		m("consumers", consumers), m("exchanges", integer(exchanges)), m("queues", integer(queues)))})
}

// countVisible counts the exchanges and queues that the caller may see.
func (o *overview) countVisible() (exchanges, queues int) {
	view := o.c.view()
	if o.all {
		counts := view.Counts()
		return counts.Exchanges, counts.Queues
	}
	for v := range view.Vhosts() {
		if o.c.mayEnter(v.Name) {
			exchanges += view.ExchangeCount(v.Name)
			queues += view.QueueCount(v.Name)
		}
	}
	return exchanges, queues
}

// indivisible is an object that is written in full if any of its keys is requested (management-api
// §4).
type indivisible struct{ jsonshape.Composite }

func (g indivisible) Write(e *encoder, _ jsonshape.Columns) { g.Composite.Write(e, nil) }

// exchangeTypes lists the available exchange types.
func exchangeTypes(b *broker.Broker) value {
	var all []value
	for _, t := range exchange.Types() {
		purpose := missing
		if t.Name == exchange.FederationUpstream {
			purpose = str("federation")
		}
		if b.KnownExchangeType(string(t.Name)) {
			all = append(all, of(obj(m("name", str(string(t.Name))), m("description", str(t.Description)),
				m("internal_purpose", purpose), m("enabled", boolean(true)))))
		}
	}
	return list(all...)
}

// mechanisms lists the SASL mechanisms for AMQP logins.
func mechanisms(b *broker.Broker) value {
	var all []value
	for _, x := range auth.Mechanisms {
		all = append(all, of(obj(m("name", str(x.Name)), m("description", str(x.Doc)), m("enabled", boolean(b.Offers(x.Name))))))
	}
	return list(all...)
}

// listeners lists the listeners of all nodes, sorted by protocol (management-api §8.1).
func listeners(of *nodes.All) value {
	var rows []listener
	for _, n := range of.Nodes() {
		for _, l := range n.Listeners {
			rows = append(rows, listener{n.Name, l})
		}
	}
	slices.SortStableFunc(rows, func(a, b listener) int { return cmp.Compare(a.Protocol, b.Protocol) })
	all := make([]value, len(rows))
	for i, l := range rows {
		all[i] = listenerShape.Bind(l)
	}
	return list(all...)
}

// amqpListeners lists the AMQP ports of the node that answers. Unlike the full list of listeners, every user sees these, because
// amqpd publish and amqpd consume find the port here.
func (o *overview) amqpListeners() value {
	var ports []value
	for _, l := range o.c.s.broker.Listeners() {
		if l.Protocol == "amqp" || l.Protocol == "amqp/ssl" {
			ports = append(ports, of(obj(m("protocol", str(l.Protocol)), m("port", integer(l.Port)))))
		}
	}
	return list(ports...)
}

// listener is one listener of a node.
type listener struct {
	node string
	broker.Listener
}

var listenerShape = jsonshape.Of[listener]{
	{"node", func(l listener) value { return str(l.node) }},
	{"protocol", func(l listener) value { return str(l.Protocol) }},
	{"ip_address", func(l listener) value { return str(l.Host) }},
	{"port", func(l listener) value { return integer(l.Port) }},
	{"tls", func(l listener) value {
		return boolean(strings.HasSuffix(l.Protocol, "/ssl") || strings.HasPrefix(l.Protocol, "https"))
	}},
	{"socket_opts", func(listener) value { return list() }},
}

// webContexts lists the HTTP listeners in the format of RabbitMQ's web server, in which ports are
// strings.
func webContexts(on ...nodes.Node) value {
	var all []value
	for _, n := range on {
		for _, l := range n.Listeners {
			if !strings.HasPrefix(l.Protocol, "http") || strings.Contains(l.Protocol, "/web-") {
				continue
			}
			description := "RabbitMQ Management"
			if strings.HasSuffix(l.Protocol, "/prometheus") {
				description = "RabbitMQ Prometheus"
			}
			all = append(all, of(obj(m("ssl_opts", list()), m("node", str(n.Name)), m("description", str(description)),
				m("path", str("/")), m("cowboy_opts", str("[]")), m("ip", str(l.Host)), m("port", str(strconv.Itoa(l.Port))))))
		}
	}
	return list(all...)
}

// disableStats reports whether the query asks for definitions only
// (management-api §5.3).
func (c *call) disableStats() bool { return c.query("disable_stats") == "true" }
