package world

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// topicPatterns share their beginnings, and so the nodes of an index. Each has the topicKeys that it matches.
var topicPatterns = [...]struct{ pattern, keys string }{
	{"a", "a"}, {"a.#", "a a.b a.c a.b.c a.c.d"}, {"a.*", "a.b a.c"}, {"a.b", "a.b"}, {"a.b.#", "a.b a.b.c"}, {"*.b", "a.b b.b"}, {"#.c", "c a.c a.b.c"},
}

var topicKeys = strings.Fields("a c a.b a.c b.b a.b.c a.c.d")

// wiring is a topic exchange, as the only client that changes it knows it.
type wiring struct {
	name    string // "" if a change is in doubt
	created time.Duration
	bound   [len(topicPatterns)]bool
}

func (x *wiring) routes(key string) bool {
	for i, p := range topicPatterns {
		if x.bound[i] && slices.Contains(strings.Fields(p.keys), key) {
			return true
		}
	}
	return false
}

// rewirer binds, unbinds and replaces exchanges during the faults. After each round every node must route by the result,
// which equal definitions do not prove: a node builds its routes from changes, snapshots and its disk.
type rewirer struct {
	w         *World
	queue     string // it keeps no message
	exchanges [4]wiring
	node      *node // where the last change succeeded, or nil
	declared  int
	busy      bool
}

func (t *traffic) rewire() {
	w := t.w
	r := &rewirer{w: w, queue: "sink-" + t.name}
	w.declare(r.queue, "quorum", object{"x-max-length": 0})
	t.afterRound = r.check
	go func() {
		for !w.ending {
			r.busy = w.repaired <= w.roundBegan
			if r.busy {
				r.change(&r.exchanges[rand.N(len(r.exchanges))])
			}
			r.busy = false
			time.Sleep(rand.N(500 * time.Millisecond))
		}
	}()
}

func (r *rewirer) change(x *wiring) {
	n := cmp.Or(r.node, r.w.anyNode())
	r.node = nil
	_ = n.visit(portAMQP, 3*time.Second, onChannel(func(ch *amqp.Channel) error { // the node may be down
		err := r.changeOn(ch, x)
		if err != nil || n.mayBeStale() {
			x.name = ""
		} else {
			r.node = n
		}
		return err
	}))
}

func (r *rewirer) changeOn(ch *amqp.Channel, x *wiring) error {
	if x.name == "" || !r.w.remembers(x.created) {
		x.name, x.created = fmt.Sprint(r.queue, r.declared), r.w.now()
		return r.declare(ch, x)
	}
	if rand.N(4) == 0 {
		return errors.Join(ch.ExchangeDelete(x.name, false, false), r.declare(ch, x))
	}
	i := rand.N(len(topicPatterns))
	x.bound[i] = !x.bound[i] && rand.N(2) == 0 // with few bindings, an unbind often leaves a node of the index empty
	err := ch.QueueBind(r.queue, topicPatterns[i].pattern, x.name, false, nil)
	if err != nil || x.bound[i] {
		return err
	}
	return ch.QueueUnbind(r.queue, topicPatterns[i].pattern, x.name, nil)
}

// declare creates the exchange with new arguments, and with the bindings that it had.
func (r *rewirer) declare(ch *amqp.Channel, x *wiring) error {
	r.declared++
	version := fmt.Sprintf("%s-version%dend", r.queue, r.declared)
	err := r.w.durably(version, func() error {
		return ch.ExchangeDeclare(x.name, "topic", true, false, false, false, amqp.Table{"version": version})
	})
	for i, p := range topicPatterns {
		if err == nil && x.bound[i] {
			err = ch.QueueBind(r.queue, p.pattern, x.name, false, nil)
		}
	}
	return err
}

func (r *rewirer) check() (err error) {
	if r.busy {
		return errors.New("a change has no answer")
	}
	for _, n := range r.w.nodes {
		for _, x := range r.exchanges {
			if err == nil && x.name != "" && r.w.remembers(x.created) {
				err = n.visit(portAMQP, 10*time.Second, confirming(x.probe))
			}
		}
		if err != nil {
			return fmt.Errorf("%v: %w", n, err)
		}
	}
	return nil
}

func (x *wiring) probe(ch *amqp.Channel) error {
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	for _, key := range topicKeys {
		confirm, err := ch.PublishWithDeferredConfirm(x.name, key, true, false, filler(nil))
		if err != nil || !confirm.Wait() {
			return errors.Join(err, errors.New("not confirmed"))
		}
		routed := len(returned) == 0
		if routed != x.routes(key) {
			return fmt.Errorf("%s with the bindings %v routes %s: %t", x.name, x.bound, key, routed)
		}
		if !routed {
			<-returned
		}
	}
	return nil
}
