package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/stats/event"
	"amqpd/internal/cluster/meta"
)

type eventListener struct{ *client }

func listenToEvents(t *testing.T, b *Broker, keys ...string) eventListener {
	k := dial(t, b).guest()
	k.durable(1, "events", nil)
	k.consume(1, "events", true)
	for _, key := range keys {
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "events", Exchange: event.Exchange, RoutingKey: key})
	}
	return eventListener{k}
}

// next returns the key of the next event, with its headers as "name=value".
func (k eventListener) next() (key string, facts []string) {
	d := k.deliver(1)
	m := batchMessage{header: d.header}
	headers, err := amqp.ParseTable(m.properties().Headers)
	if err != nil || m.properties().DeliveryMode != 2 {
		k.t.Fatalf("the event %s has the header %q: %v", d.RoutingKey, d.header, err)
	}
	for _, f := range headers {
		text, _ := f.Value.MarshalJSON()
		facts = append(facts, f.Key+"="+strings.Trim(string(text), `"`))
	}
	return d.RoutingKey, facts
}

func (k eventListener) expect(want string, wantFacts ...string) {
	k.t.Helper()
	key, facts := k.next()
	if key != want || slices.ContainsFunc(wantFacts, func(f string) bool { return !slices.Contains(facts, f) }) ||
		strings.Contains(fmt.Sprint(facts), "secret") {
		k.t.Fatalf("got %s %v, want %s %v", key, facts, want, wantFacts)
	}
}

func TestEventExchange_ClientsAndDefinitions(t *testing.T) {
	t.Parallel()
	b := open(t, Options{EventVhost: "/"})
	l := listenToEvents(t, b, "*.*.*", "*.closed", "*.deleted", "*.set", "*.cleared", "connection.*", "channel.*", "consumer.*", "queue.*", "user.*")
	k := dial(t, b).guest()
	l.expect("user.authentication.success", "name=guest", "auth_mechanism=PLAIN")
	l.expect("connection.created", "vhost=/", "protocol=AMQP 0-9-1")
	l.expect("channel.created", "number=1")
	k.durable(1, "q", amqp.Table{{Key: "x-max-length", Value: amqp.Long(5)}})
	l.expect("queue.created", "name=q", "durable=true", `arguments={"x-max-length":5}`, "user_who_performed_action=guest")
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: "k"})
	k.consume(1, "q", true)
	l.expect("consumer.created", "queue=q", "ack_required=false")
	put(t, b, meta.DeleteQueue{Vhost: "/", Name: "q"})
	l.expect("binding.deleted", "source_name=amq.topic", "routing_key=k")
	l.expect("queue.deleted", "name=q", "user_who_performed_action=rmq-internal")
	l.expect("consumer.deleted", "queue=q")
	_ = k.nc.Close()
	l.expect("channel.closed", "number=1")
	l.expect("connection.closed", "user=guest")

	put(t, b, meta.PutUser{User: meta.User{Name: "u", PasswordHash: "secret", Tags: []string{"management"}}})
	l.expect("user.created", "name=u")
	l.expect("user.tags.set", `tags=["management"]`)
	put(t, b, meta.PutUser{User: meta.User{Name: "u", PasswordHash: "another secret", Tags: []string{"management"}}})
	l.expect("user.password.changed", "name=u")
	put(t, b, meta.PutParameter{Parameter: meta.Parameter{Vhost: "/", Component: "other", Name: "p", Value: []byte(`"amqp://u:secret@h"`)}})
	l.expect("parameter.set", "component=other", "name=p")
	put(t, b, meta.PutPolicy{Policy: meta.Policy{Vhost: "/", Name: "p", Pattern: "^x$", Definition: map[string]any{"max-length": int64(3)}}})
	l.expect("policy.set", `definition={"max-length":3}`, "apply-to=all")
	b.SetAlarm(AlarmDisk, true)
	b.SetAlarm(AlarmDisk, true)
	b.SetAlarm(AlarmDisk, false)
	l.expect("alarm.set", "source=disk")
	l.expect("alarm.cleared", "source=disk")
}

// Every node applies a change, but one sends its event.
func TestEventExchange_OncePerCluster(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	for _, b := range nodes {
		o := *b.options.Load()
		o.EventVhost = "/"
		b.Tune(o)
	}
	l := listenToEvents(t, nodes[0], "queue.created", "consumer.*")
	for i, b := range nodes {
		k, name := dial(t, b).guest(), fmt.Sprint("q", i)
		k.durable(1, name, nil)
		l.expect("queue.created", "name="+name)
		k.consume(1, "q0", true)
		l.expect("consumer.created", "queue=q0")
		_ = k.nc.Close()
		l.expect("consumer.deleted", "queue=q0")
	}
}

// A definitions file may bind to the exchange at the first start.
func TestEventExchange_ExistsForDefinitions(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "definitions.json")
	err := os.WriteFile(file, []byte(`{"vhosts":[{"name":"ops"}],"queues":[{"vhost":"ops","name":"q","durable":true}],"bindings":[
		{"vhost":"ops","source":"amq.rabbitmq.event","destination":"q","destination_type":"queue","routing_key":"#"}]}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if b := open(t, Options{EventVhost: "ops", Definitions: file}); b.eventsWanted() == nil {
		t.Error("the binding was not imported")
	}
	if _, exists := open(t, Options{}).vhost("/").router.Exchange(event.Exchange); exists {
		t.Error("the exchange exists although it is off")
	}
}

func TestEventExchange_DeletedVhost(t *testing.T) {
	t.Parallel()
	b := open(t, Options{EventVhost: "/"})
	put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: "v"}})
	put(t, b, meta.PutPermission{Permission: meta.Permission{Vhost: "v", User: "guest"}})
	put(t, b, meta.PutParameter{Parameter: meta.Parameter{Vhost: "v", Component: "other", Name: "p", Value: []byte(`1`)}})
	put(t, b, meta.PutExchange{Exchange: meta.Exchange{Vhost: "v", Name: "x", Type: "direct", Arguments: amqp.Table{{Key: "a", Value: amqp.Long(1)}}}})
	l := listenToEvents(t, b, "*.deleted", "*.cleared")
	put(t, b, meta.DeleteVhost{Name: "v"})
	l.expect("permission.deleted", "vhost=v", "user=guest")
	l.expect("parameter.cleared", "vhost=v", "name=p")
	var deleted []string
	for key, facts := l.next(); key != "vhost.deleted"; key, facts = l.next() {
		deleted = append(deleted, facts...)
	}
	if !slices.Contains(deleted, `arguments={"a":1}`) {
		t.Errorf("no event has the arguments of the exchange: %v", deleted)
	}
}

func TestEventExchange_ConsumersOfEveryQueueType(t *testing.T) {
	t.Parallel()
	b := open(t, Options{EventVhost: "/"})
	l := listenToEvents(t, b, "consumer.*")
	for _, kind := range []string{"quorum", "stream"} {
		k := dial(t, b).guest()
		k.durable(1, kind, amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr(kind)}})
		call[amqp.BasicQosOk](k, 1, &amqp.BasicQos{PrefetchCount: 1})
		k.consume(1, kind, false)
		l.expect("consumer.created", "queue="+kind)
		_ = k.nc.Close()
		l.expect("consumer.deleted", "queue="+kind)
	}
}

func TestEventExchange_DeletedOnlyWhenOff(t *testing.T) {
	t.Parallel()
	b := open(t, Options{EventVhost: "/"})
	call[amqp.ChannelClose](dial(t, b).guest(), 1, &amqp.ExchangeDelete{Exchange: event.Exchange})
	o := *b.options.Load()
	o.EventVhost = ""
	b.Tune(o)
	call[amqp.ExchangeDeleteOk](dial(t, b).guest(), 1, &amqp.ExchangeDelete{Exchange: event.Exchange})
	if _, exists := b.state.View().Exchange("/", event.Exchange); exists {
		t.Error("the exchange is still there")
	}
}
