package world

import (
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// uris lets a link reach the cluster over the network, as if it were another.
func (w *World) uris() (list []string) {
	for _, n := range w.nodes {
		list = append(list, "amqp://guest:guest@"+n.address(portAMQP))
	}
	return list
}

func (t *traffic) shovel(value object) {
	value["dest-uri"], value["reconnect-delay"] = []any{"amqp://", t.w.uris()}[t.choice%2], 1
	t.w.put("parameters/shovel/%2F/"+t.name, object{"value": value})
}

func shovelFromQueue(t *traffic) {
	onward(t)
	t.shovel(object{"src-uri": "amqp://", "src-queue": t.name, "dest-queue": t.name + ".out"})
}

// shovelToTwoQueues sends every second message to a queue that is often full, so later ones are confirmed before it.
func shovelToTwoQueues(t *traffic) {
	w, exchange := t.w, t.name+".halves"
	w.put("exchanges/%2F/"+exchange, object{"type": "headers", "durable": true})
	for half, arguments := range []object{refusing, nil} {
		queue := fmt.Sprint(t.name, ".out", half)
		w.declare(queue, "quorum", arguments)
		w.addBinding(exchange, queue, binding{"", object{"half": fmt.Sprint(half)}})
		t.consume(queue, nil, nil)
	}
	w.settle()
	t.shovel(object{"src-uri": "amqp://", "src-queue": t.name, "dest-exchange": exchange})
	t.publish()
	t.surge(80, 2*time.Minute)
}

func shovelOverAMQP10(t *traffic) {
	onward(t)
	t.shovel(object{
		"src-protocol": "amqp10", "src-uri": t.w.uris(), "src-address": "/queues/" + t.name,
		"dest-protocol": "amqp10", "dest-address": "/queues/" + t.name + ".out",
	})
}

// federatingQueue has a second queue that fetches the messages while it has a consumer.
func federatingQueue(t *traffic) {
	w := t.w
	w.put("parameters/federation-upstream/%2F/"+t.name, object{"value": object{"uri": w.uris(), "queue": t.name, "reconnect-delay": 1, "prefetch-count": 5}})
	w.put("policies/%2F/"+t.name, object{"pattern": "^" + t.name + ".out$", "apply-to": "queues", "definition": object{"federation-upstream": t.name}})
	onward(t)
}

func shovelFromStream(t *traffic) {
	onward(t)
	t.shovel(object{"src-uri": t.w.uris(), "src-queue": t.name, "dest-queue": t.name + ".out", "src-consumer-args": object{"x-stream-offset": "first"}})
}

// shovelFromExchange leaves it to the shovel to declare a queue for its backlog.
func shovelFromExchange(t *traffic) {
	t.shovel(object{"src-uri": "amqp://", "src-exchange": t.exchange, "src-exchange-key": t.name, "dest-queue": t.name, "src-prefetch-count": 2})
	t.w.settle()
	t.publishMandatory()
	t.consume(t.name, nil, nil)
}

func federating(t *traffic) {
	w := t.w
	for _, name := range []string{t.exchange, "downstream"} {
		w.put("exchanges/%2F/"+name, object{"type": "direct", "durable": true})
	}
	w.bind("downstream", t.name, t.name)
	w.put("parameters/federation-upstream/%2F/self", object{"value": object{"uri": w.uris(), "exchange": t.exchange, "queue-type": "quorum", "reconnect-delay": 1}})
	w.put("policies/%2F/federated", object{"pattern": "^downstream$", "apply-to": "exchanges", "definition": object{"federation-upstream": "self"}})
	w.settle()
	t.publishMandatory()
	t.consume(t.name, nil, nil)
}

// publishMandatory starts a publisher for which a message counts only if it was routed to a queue.
func (t *traffic) publishMandatory() {
	t.w.client("publisher of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
		returned := ch.NotifyReturn(make(chan amqp.Return, 1))
		return t.oneByOne(func(m *message) (bool, error) {
			err := t.publishAndWait(ch, t.publishing(m))
			if len(returned) > 0 {
				return false, errors.New("unroutable")
			}
			return true, err
		})
	}))
}
