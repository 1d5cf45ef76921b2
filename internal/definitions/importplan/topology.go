package importplan

import (
	"cmp"

	"amqpd/internal/definitions/document"
	"amqpd/internal/policy"
)

// BuiltInTypes has the exchanges of every virtual host, which definitions leave out.
var BuiltInTypes = map[string]string{
	"amq.direct": "direct", "amq.fanout": "fanout", "amq.topic": "topic", "amq.headers": "headers", "amq.match": "headers",
	"amq.rabbitmq.trace": "topic",
}

// definedRoutes has the routes of all virtual hosts in some definitions.
type definedRoutes struct {
	rules     *rules
	exchanges map[Name]item
	bindings  map[Name][]Binding
	queues    map[Name]Queue
	byVhost   map[string]*Routes
}

// newDefinedRoutes returns the routes that result from importing each of the definitions in turn into a broker that has
// the given queues. As in an import, a queue or exchange that exists stays as it is.
func newDefinedRoutes(r *rules, existing []Queue, imports ...Definitions) *definedRoutes {
	d := &definedRoutes{rules: r, exchanges: map[Name]item{}, bindings: map[Name][]Binding{}, queues: map[Name]Queue{}, byVhost: map[string]*Routes{}}
	for _, q := range existing {
		d.queues[q.Name] = q
	}
	for _, definitions := range imports {
		for _, it := range document.Items(definitions, document.Exchanges) {
			if d.exchanges[nameOf(it)] == nil {
				d.exchanges[nameOf(it)] = it
			}
		}
		for _, it := range document.Items(definitions, document.Queues) {
			if _, exists := d.queues[nameOf(it)]; !exists {
				d.queues[nameOf(it)] = QueueOf(it)
			}
		}
		for _, it := range document.Items(definitions, document.Bindings) {
			source := Name{document.Text(it["vhost"]), document.Text(it["source"])}
			d.bindings[source] = append(d.bindings[source], Binding{
				Key: document.Text(it["routing_key"]), Destination: document.Text(it["destination"]), ToExchange: it["destination_type"] == "exchange",
			})
		}
	}
	return d
}

// place describes a queue or an exchange with the given settings.
func (d *definedRoutes) place(n Name, s *policy.Settings) Place {
	if d.byVhost[n.Vhost] == nil {
		d.byVhost[n.Vhost] = NewRoutes(definedVhost{d, n.Vhost})
	}
	return Place{Name: n.Name, Settings: s, Routes: d.byVhost[n.Vhost]}
}

// exchangeSettings returns the settings of an exchange that is defined or built in.
func (d *definedRoutes) exchangeSettings(n Name) policy.Settings {
	return policy.ResolveExchange(argumentTable(d.exchanges[n]["arguments"]), d.rules.match(0, n, policy.TargetExchange))
}

// definedVhost implements Topology.
type definedVhost struct {
	*definedRoutes
	vhost string
}

// Exchange implements Topology.
func (v definedVhost) Exchange(name string) (kind string, s policy.Settings, exists bool) {
	n := Name{v.vhost, name}
	it := v.exchanges[n]
	kind = cmp.Or(document.Text(it["type"]), BuiltInTypes[name])
	if kind == "x-delayed-message" {
		kind = cmp.Or(document.Text(document.TableOf(it["arguments"])["x-delayed-type"]), kind)
	}
	return kind, v.exchangeSettings(n), kind != ""
}

// Bindings implements Topology.
func (v definedVhost) Bindings(exchange string) []Binding { return v.bindings[Name{v.vhost, exchange}] }

// HasQueue implements Topology.
func (v definedVhost) HasQueue(name string) bool {
	_, exists := v.queues[Name{v.vhost, name}]
	return exists
}

// Queue implements Topology.
func (v definedVhost) Queue(name string) (Place, Contents) {
	q := v.queues[Name{v.vhost, name}]
	e := v.rules.resolve(q)
	return Place{Name: name, Settings: &e.Settings}, q.contents()
}
