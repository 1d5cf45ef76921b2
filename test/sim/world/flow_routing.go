package world

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// branches are three queues that may get the same message, and share its body on a node. Sets of them have a bit for each.
type branches struct {
	t         *traffic
	queues    []string
	owed      func(*message) int // the queues that must deliver it; no other may
	delivered map[int]int        // by the number of the message
}

// branch declares the queues and starts their consumers. A message has arrived when all that owe it have delivered it.
func (t *traffic) branch(owed func(*message) int) *branches {
	b := &branches{t, []string{t.name, t.name + ".pair", t.name + ".three"}, owed, map[int]int{}}
	t.w.declare(b.queues[1], "classic", nil)
	t.w.declare(b.queues[2], "quorum", object{"x-quorum-initial-group-size": 3})
	for i, queue := range b.queues {
		go func() {
			if i == t.choice%len(b.queues) { // its backlog outlasts the other references to the bodies
				t.awaitOpening()
			}
			t.w.client("consumer of "+queue, portAMQP, onChannel(func(ch *amqp.Channel) error {
				return receive(ch, queue, nil, func(d amqp.Delivery) error { return b.take(i, d) })
			}))
		}()
	}
	t.w.settle()
	return b
}

func (b *branches) take(queue int, d amqp.Delivery) error {
	t := b.t
	m := t.deliver(d.Body, d.Redelivered)
	owed := b.owed(m)
	if owed&(1<<queue) == 0 && t.w.remembers(m.sent) {
		t.w.violate("a message follows the bindings", "%v arrives in %s", m, b.queues[queue])
	}
	if d.Expiration != "" { // only dead letters have had one
		t.w.violate("a dead letter does not expire again", "%v has the expiration %s", m, d.Expiration)
	}
	b.delivered[m.Number] |= 1 << queue
	m.arrived = m.arrived || b.delivered[m.Number]&owed == owed
	return d.Ack(false)
}

// fanningOut routes each message to all branches.
func fanningOut(t *traffic) {
	for _, queue := range t.branch(func(*message) int { return 0b111 }).queues {
		t.w.bind(t.exchange, "", queue)
	}
	t.publish()
}

// expiresWithJob returns jobDelay as an expiration.
func expiresWithJob(*message) string { return fmt.Sprint(jobDelay.Milliseconds()) }

// forkingLetters dead-letters each message at least once, under its own key, to all branches. One of them is often full.
func forkingLetters(t *traffic) {
	w, source, exchange := t.w, t.name+".source", t.name+".dead"
	w.put("exchanges/%2F/"+exchange, object{"type": "direct", "durable": true})
	w.put("policies/%2F/"+t.name, object{"pattern": "^" + t.name + "$", "definition": object{"max-length": 3, "overflow": "reject-publish"}})
	w.declare(source, "quorum", object{"x-dead-letter-exchange": exchange, "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
	w.bind(t.exchange, t.name, source)
	for _, queue := range t.branch(func(*message) int { return 0b111 }).queues {
		w.bind(exchange, t.name, queue)
	}
	t.publish()
	t.surge(40, 2*time.Minute)
}

// rebinder is a publisher that changes the bindings of its key between messages.
type rebinder struct {
	*branches
	route    *route
	exchange string      // that has the bindings
	key      string      // "" while its bindings are in doubt
	bound    int         // the branches that the key leads to
	routed   map[int]int // bound, for each message
}

func rebinding(t *traffic) {
	r := &rebinder{route: &routes[t.choice%(len(routes)-1)], routed: map[int]int{}} // the last ignores keys
	r.exchange = t.w.declareRoute(r.route, t.exchange)
	r.branches = t.branch(func(m *message) int { return r.routed[m.Number] })
	t.w.client("publisher of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
		if !t.w.plan.alone() { // this node may be cut off, and have older bindings
			r.key = ""
		}
		returned := ch.NotifyReturn(make(chan amqp.Return, 1))
		return t.oneByOne(func(m *message) (bool, error) {
			err := r.change(ch)
			if err != nil {
				return false, err
			}
			return r.send(ch, m, returned)
		})
	}))
}

// change sometimes adds or removes a binding, or begins with a new key.
func (r *rebinder) change(ch *amqp.Channel) (err error) {
	w, i, key := r.t.w, rand.N(len(r.queues)), r.key
	bind := func() error {
		b := r.route.hit(key)
		return ch.QueueBind(r.queues[i], b.key, r.exchange, false, b.arguments)
	}
	switch {
	case key == "" || rand.N(40) == 0:
		key, r.bound = fmt.Sprintf("key%dend", len(r.t.messages)), 0
		err = w.durably(key, bind)
	case r.bound != 0 && rand.N(4) > 0:
		return nil
	case r.bound&(1<<i) == 0:
		err = bind()
	default:
		b := r.route.hit(key)
		err = ch.QueueUnbind(r.queues[i], b.key, r.exchange, b.arguments)
	}
	r.key, r.bound = key, r.bound^1<<i
	if err != nil {
		r.key = ""
	}
	return err
}

func (r *rebinder) send(ch *amqp.Channel, m *message, returned <-chan amqp.Return) (routed bool, err error) {
	t := r.t
	r.routed[m.Number] = r.bound
	p, key := t.publishing(m), r.key
	p.Headers["flow"] = r.key
	if rand.N(4) == 0 {
		key, p.Headers[anyOf("CC", "BCC")] = "other", []any{r.key}
	}
	confirm, err := ch.PublishWithDeferredConfirm(t.exchange, key, true, false, p)
	if err != nil || !confirm.Wait() {
		return false, errors.Join(err, errors.New("not confirmed"))
	}
	routed = len(returned) == 0
	if !routed {
		<-returned
	}
	if routed != (r.bound != 0) && t.w.remembers(m.sent) {
		t.w.violate("a message follows the bindings", "%v is for the queues %03b, and is returned: %t", m, r.bound, !routed)
	}
	return routed, nil
}

// replying has two requesters with direct reply-to. Each gets only its own replies, and all of them if nothing fails.
func replying(t *traffic) {
	const replyTo = "amq.rabbitmq.reply-to"
	w, replied := t.w, map[int]bool{}
	w.client("server of "+t.name, portAMQP, onChannel(func(ch *amqp.Channel) error {
		return receive(ch, t.name, nil, func(d amqp.Delivery) error {
			t.accept(t.deliver(d.Body, d.Redelivered))
			return errors.Join(ch.Publish("", d.ReplyTo, false, false, amqp.Publishing{Body: d.Body}), d.Ack(false))
		})
	}))
	for range 2 {
		w.client("requester of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
			replies, err := ch.Consume(replyTo, "requester", true, false, false, false, nil)
			if err != nil {
				return err
			}
			asked := map[int]bool{}
			go func() {
				for d := range replies {
					m := w.identify(d.Body)
					replied[m.Number] = true
					if !asked[m.Number] {
						w.violate("a reply goes to its requester", "not that to %v", m)
					}
				}
			}()
			return t.oneByOne(func(m *message) (bool, error) {
				p := t.publishing(m)
				p.ReplyTo, asked[m.Number] = replyTo, true
				return true, t.publishAndWait(ch, p)
			})
		}))
	}
	t.check = func() error {
		for _, m := range t.messages {
			if m.arrived && !replied[m.Number] && w.calm(m.sent, max(m.sent, m.delivered)+time.Second) { // one that was set aside has no delivery
				return fmt.Errorf("%v has no reply", m)
			}
		}
		return nil
	}
}
