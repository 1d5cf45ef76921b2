package world

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	amqp "github.com/rabbitmq/amqp091-go"
)

// exchangeModel is one exchange on a single node. Its state says whether it exists, which is also the output of "look".
var exchangeModel = porcupine.Model{
	Init: func() any { return false },
	Step: func(exists, verb, output any) (bool, any) {
		if verb == "look" {
			return output == exists, exists
		}
		return true, verb == "declare"
	},
}

// defining has two clients that declare, delete and look for the same exchanges. The results must be linearizable.
func defining(t *traffic) {
	consumers(1)(t)
	t.rewire()
	w := t.w
	histories := map[string][]porcupine.Operation{}
	for range 2 {
		w.client("declarer", portAMQP, w.onChannelOfNode(func(n *node, ch *amqp.Channel) error {
			return repeat(func() error { return n.define(ch, histories) })
		}))
	}
	t.check = func() error {
		for _, name := range slices.Sorted(maps.Keys(histories)) {
			history := slices.DeleteFunc(slices.Clone(histories[name]), func(op porcupine.Operation) bool { return op.Input == "look" && op.Output == nil })
			if !w.forked() && !porcupine.CheckOperations(exchangeModel, history) {
				return fmt.Errorf("the history of the exchange %s is not linearizable", name)
			}
		}
		return nil
	}
}

// define makes one random request on a channel to n, and adds it to the history of its exchange.
func (n *node) define(ch *amqp.Channel, histories map[string][]porcupine.Operation) (err error) {
	w := n.w
	name := fmt.Sprint("defined.", int(w.now().Seconds())/20)
	at := len(histories[name])
	verb := []string{"declare", "declare", "delete", "look", "look"}[rand.N(5)]
	op := porcupine.Operation{Input: verb, Call: int64(w.now()), Return: math.MaxInt64} // without an answer it may happen at any time
	histories[name] = append(histories[name], op)
	switch verb {
	case "declare":
		err = ch.ExchangeDeclare(name, "fanout", true, false, false, false, nil)
	case "delete":
		err = ch.ExchangeDelete(name, false, false)
	default:
		err = ch.ExchangeDeclarePassive(name, "fanout", true, false, false, false, nil)
	}
	refusal, _ := errors.AsType[*amqp.Error](err)
	answered := err == nil || refusal != nil && refusal.Code == amqp.NotFound
	if answered && !n.mayBeStale() {
		op.Output, op.Return = err == nil, int64(w.now())
		histories[name][at] = op
		w.logf("  %s %s, since %.4f: %v", verb, name, time.Duration(op.Call).Seconds(), op.Output)
	}
	return err
}

// definitionKinds have the path, without the name, and the body of the request that creates one.
var definitionKinds = []struct {
	path string
	body object
}{
	{"users/", object{"password": "secret", "tags": ""}},
	{"vhosts/", object{}},
	{"policies/%2F/", object{"pattern": "^none$", "definition": object{"max-length": 1}}},
	{"global-parameters/", object{"value": 1}},
	{"exchanges/%2F/", object{"type": "topic", "durable": true}},
	{"queues/office/", object{"durable": true}},
}

// administering has an operator who creates definitions of many kinds, and deletes some. In the end each node must export
// what was answered.
func administering(t *traffic) {
	type made struct {
		name, path string
		at         time.Duration
	}
	w := t.w
	consumers(1)(t)
	t.rewire()
	w.put("vhosts/office", object{})
	w.put("permissions/office/guest", object{"configure": ".*", "write": ".*", "read": ".*"})
	var existing, deleted []made
	change := func(number int) {
		if len(existing) > 0 && rand.N(5) < 2 {
			i := rand.N(len(existing))
			d := existing[i]
			existing = slices.Delete(existing, i, i+1)
			if w.anyNode().order("DELETE", d.path+d.name, nil) {
				deleted = append(deleted, d)
			}
			return
		}
		kind := anyOf(definitionKinds...)
		d := made{fmt.Sprintf("made%dend", number), kind.path, w.now()}
		if w.durably(d.name, func() error { return w.anyNode().request("PUT", d.path+d.name, kind.body, nil) }) == nil {
			existing = append(existing, d)
		}
	}
	go func() {
		for number := 0; !w.ending; number++ {
			change(number)
			select {
			case <-time.After(rand.N(4 * time.Second)):
			case <-t.hurried:
			}
		}
	}()
	t.check = func() error {
		for _, n := range w.nodes {
			export, err := n.fetch("GET", "definitions", nil)
			if err != nil {
				return err
			}
			for i, d := range slices.Concat(existing, deleted) {
				exported := bytes.Contains(export, []byte(d.name))
				if exported != (i < len(existing)) && w.remembers(d.at) {
					return fmt.Errorf("%v exports %s%s: %t", n, d.path, d.name, exported)
				}
			}
		}
		return nil
	}
}
