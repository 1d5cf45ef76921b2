package amqp10

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
)

func (r *request) getQueue() (response, error) {
	n, err := r.ask(&amqp.QueueDeclare{Queue: r.name, Passive: true})
	if err != nil {
		return response{}, err
	}
	return response{http.StatusOK, r.describe(n)}, nil
}

func (r *request) putQueue() (response, error) {
	status := http.StatusCreated
	if r.c.broker.HasQueue([]byte(r.name)) {
		status = http.StatusOK
	}
	n, err := r.run(&amqp.QueueDeclare{
		Queue: r.name, Durable: r.flag("durable", true), Exclusive: r.flag("exclusive", false),
		AutoDelete: r.flag("auto_delete", false), Arguments: r.arguments(),
	})
	if err != nil {
		return response{}, err
	}
	if status == http.StatusCreated && r.flag("exclusive", false) {
		r.c.transient.set(n.queue, !r.flag("durable", true), r.c.broker)
	}
	return response{status, r.describe(n)}, nil
}

// transientQueues tells which exclusive queues of a connection were declared as not durable. The broker does not keep
// that flag for an exclusive queue.
type transientQueues struct {
	names map[string]bool
	live  int // len(names) when the names of deleted queues were last removed
}

func (t *transientQueues) set(name string, transient bool, broker protocol.Conn) {
	if t.names == nil {
		t.names = map[string]bool{}
	}
	t.names[name] = transient
	if len(t.names) > 2*t.live {
		maps.DeleteFunc(t.names, func(name string, _ bool) bool { return !broker.HasQueue([]byte(name)) })
		t.live = len(t.names)
	}
}

func (r *request) describe(n counts) amqp10.Map {
	q, _ := r.c.links.Describe(n.queue)
	if strings.HasPrefix(n.queue, replyPrefix) {
		q = protocol.QueueDefinition{Type: "rabbit_volatile_queue", AutoDelete: true, Exclusive: true}
	}
	if q.Exclusive && q.Leader != "" { // RabbitMQ's clients expect what they have asked for, although it has no effect
		q.Durable = r.flag("durable", !r.c.transient.names[n.queue])
	}
	if q.Replicas == nil { // some clients cannot read an empty array
		q.Replicas = []string{r.c.links.Node()}
	}
	return amqp10.Map{
		"name", n.queue, "vhost", r.c.vhost,
		"durable", wideBool(q.Durable), "auto_delete", wideBool(q.AutoDelete), "exclusive", wideBool(q.Exclusive),
		"type", q.Type, "arguments", slices.Clone(q.Arguments).With("x-queue-type", amqp.LongStr(q.Type)),
		"leader", q.Leader, "replicas", q.Replicas, "message_count", uint64(n.messages), "consumer_count", n.consumers,
	}
}

// wideBool encodes a boolean in two bytes, as RabbitMQ does. Its JavaScript client compares the second byte with 1.
func wideBool(b bool) amqp10.Encoded {
	if b {
		return amqp10.Encoded{amqp10.CodeBool, 1}
	}
	return amqp10.Encoded{amqp10.CodeBool, 0}
}

func (r *request) deleteQueue() (response, error) { return r.empty(&amqp.QueueDelete{Queue: r.name}) }

func (r *request) purgeQueue() (response, error) { return r.empty(&amqp.QueuePurge{Queue: r.name}) }

func (r *request) empty(m amqp.Method) (response, error) {
	n, err := r.ask(m)
	return response{http.StatusOK, amqp10.Map{"message_count", uint64(n.messages)}}, err
}

func (r *request) putExchange() (response, error) {
	_, err := r.run(&amqp.ExchangeDeclare{
		Exchange: r.name, Type: cmp.Or(r.text("type"), "direct"), Durable: r.flag("durable", true),
		AutoDelete: r.flag("auto_delete", false), Internal: r.flag("internal", false), Arguments: r.arguments(),
	})
	return noContent, err
}

func (r *request) deleteExchange() (response, error) {
	return noContent, r.do(&amqp.ExchangeDelete{Exchange: r.name})
}

func (r *request) postBinding() (_ response, err error) {
	source, key, arguments := r.text("source"), r.text("binding_key"), r.arguments()
	switch queue, exchange := r.text("destination_queue"), r.text("destination_exchange"); {
	case (queue == "") == (exchange == ""):
		err = badRequest("a binding needs either destination_queue or destination_exchange")
	case queue != "":
		_, err = r.run(&amqp.QueueBind{Queue: queue, Exchange: source, RoutingKey: key, Arguments: arguments})
	default:
		_, err = r.run(&amqp.ExchangeBind{Destination: exchange, Source: source, RoutingKey: key, Arguments: arguments})
	}
	return noContent, err
}

// findBindings returns the bindings that a query names by src, dstq or dste, and key.
func (r *request) findBindings(query string) (url.Values, []protocol.Binding, error) {
	v, err := url.ParseQuery(query)
	if err != nil || !v.Has("src") || !v.Has("key") || v.Has("dstq") == v.Has("dste") {
		return nil, nil, badRequest("a binding is named by src, dstq or dste, and key")
	}
	all := r.c.links.BindingsTo(v.Get("dstq")+v.Get("dste"), v.Has("dste"))
	return v, slices.DeleteFunc(all, func(b protocol.Binding) bool { return b.Exchange != v.Get("src") || b.Key != v.Get("key") }), nil
}

func (r *request) getBindings() (response, error) {
	v, found, err := r.findBindings(r.query)
	short, long := "dstq", "destination_queue"
	if v.Has("dste") {
		short, long = "dste", "destination_exchange"
	}
	var list amqp10.List
	for _, b := range found {
		location := fmt.Sprintf("/bindings/src=%s;%s=%s;key=%s;args=%s", escape(b.Exchange), short, escape(v.Get(short)), escape(b.Key), hashOf(b.Arguments))
		list = append(list, amqp10.Map{"source", b.Exchange, long, v.Get(short), "binding_key", b.Key, "arguments", b.Arguments, "location", location})
	}
	return response{http.StatusOK, list}, err
}

var locationToQuery = strings.NewReplacer(";", "&", "&", "%26", "+", "%2B")

func (r *request) deleteBinding() (response, error) {
	v, found, err := r.findBindings(locationToQuery.Replace(r.name))
	for _, b := range found {
		switch {
		case hashOf(b.Arguments) != v.Get("args"):
		case v.Has("dste"):
			err = r.do(&amqp.ExchangeUnbind{Destination: v.Get("dste"), Source: b.Exchange, RoutingKey: b.Key, Arguments: b.Arguments})
		default:
			err = r.do(&amqp.QueueUnbind{Queue: v.Get("dstq"), Exchange: b.Exchange, RoutingKey: b.Key, Arguments: b.Arguments})
		}
	}
	return noContent, err
}

// hashOf names a binding's arguments in its location. Clients rely on "" for none.
func hashOf(arguments amqp.Table) string {
	if len(arguments) == 0 {
		return ""
	}
	return digest(string(arguments.Append(nil)))
}
