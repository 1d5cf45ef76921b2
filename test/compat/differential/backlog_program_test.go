package differential

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"amqpd/queue"
)

// The dead letters of source go through the exchanges first and second to the queue target. The queue latecomer gets
// a route only after an answer has said that they have left, so it must stay empty.
const (
	source, target, latecomer = "source", "target", "latecomer"
	first, second             = "first", "second"
)

// backlogStep is a request with its only right answer.
type backlogStep struct {
	text string
	want string
	play func(*backlogClient) (answer any, err error) // nil for the restart of the broker
}

// backlogProgram turns a backlog into dead letters, gets an answer that says that they have left, and at once takes
// their route away or stops the broker.
type backlogProgram struct {
	seed  uint64
	steps []backlogStep
}

// backlogShape says which programs are drawn.
type backlogShape struct {
	large    bool // backlogs exceed the real budgets, and not only tinyBudget
	restarts bool // some programs stop the broker
}

// backlogGenerator draws a program, and follows the state of the broker to know the answers.
type backlogGenerator struct {
	*rand.Rand
	steps []backlogStep

	quorum    bool          // the type of the source
	arguments amqp091.Table // of the source
	message   amqp091.Publishing
	backlog   int // the number of dead letters
	kept      int // the number of messages behind them

	policy  object
	nacked  bool
	deleted bool // the source
	ready   span // in the source
	dead    span
}

func oneOf[T any](g *backlogGenerator, from ...T) T { return from[g.IntN(len(from))] }

func (g *backlogGenerator) ask(text string, want any, play func(*backlogClient) (any, error)) {
	g.steps = append(g.steps, backlogStep{text, fmt.Sprint(want), play})
}

func (g *backlogGenerator) do(text string, play func(*backlogClient) error) {
	g.ask(text, "ok", func(c *backlogClient) (any, error) { return "ok", play(c) })
}

func newBacklogProgram(seed uint64, shape backlogShape) *backlogProgram {
	g := &backlogGenerator{Rand: rand.New(rand.NewPCG(seed, 1)), policy: object{}}
	restarts := g.IntN(4) == 0 && shape.restarts
	g.drawSizes(shape.large)
	g.message.DeliveryMode = oneOf(g, amqp091.Persistent, amqp091.Persistent, amqp091.Transient)
	if restarts {
		g.message.DeliveryMode = amqp091.Persistent
	}
	g.declare()
	oneOf(g, g.lowerLimit, g.lowerLimit, g.publishOverLimit, g.expire, g.reject, g.requeue)()

	removals := []func(){g.unbindTarget, g.removeExchange, g.bindLatecomer, g.removePolicy, g.redirect}
	g.Shuffle(len(removals), func(i, j int) { removals[i], removals[j] = removals[j], removals[i] })
	restartAt := g.IntN(2)
	for i, remove := range removals[:2+g.IntN(3)] {
		if restarts && i == restartAt {
			g.steps = append(g.steps, backlogStep{text: "restart"})
		}
		remove()
	}

	if !g.deleted {
		g.removePolicy()
		g.drain(source, g.ready)
	}
	g.drain(target, g.dead)
	g.drain(latecomer, span{})
	return &backlogProgram{seed, g.steps}
}

func (g *backlogGenerator) drawSizes(large bool) {
	size := 20
	g.backlog, g.kept = 100+g.IntN(900), oneOf(g, 0, 0, 1, 70)
	switch {
	case !large:
	case g.IntN(3) == 0:
		size = (20 << 20) / g.backlog // five times the budget in bytes
	default:
		g.backlog += 4 * queue.StepEntries()
	}
	g.message.Body = make([]byte, size)
}

func (g *backlogGenerator) declare() {
	g.quorum = g.IntN(3) == 0
	g.arguments = amqp091.Table{"x-queue-type": "classic"}
	if g.quorum {
		g.arguments = amqp091.Table{"x-queue-type": "quorum", "x-delivery-limit": 0}
	} else if g.IntN(4) == 0 {
		g.arguments["x-max-priority"] = 2
	}
	byPolicy := g.IntN(3) > 0
	if !byPolicy {
		g.arguments["x-dead-letter-exchange"] = first
	}
	kind, targetType := oneOf(g, "direct", "fanout", "topic"), oneOf(g, "classic", "classic", "quorum")
	g.do(fmt.Sprintf("declare the source %s, %s exchanges and a %s target", text(g.arguments), kind, targetType), func(c *backlogClient) error {
		declare := func(ch *amqp091.Channel, name string, arguments amqp091.Table) error {
			_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
			return err
		}
		return cmp.Or(
			declare(c.atSource, source, g.arguments),
			declare(c.atTargets, target, amqp091.Table{"x-queue-type": targetType}),
			declare(c.atTargets, latecomer, nil),
			c.worker.ExchangeDeclare(first, kind, true, false, false, false, nil),
			c.worker.ExchangeDeclare(second, kind, true, false, false, false, nil),
			c.worker.ExchangeBind(second, source, first, false, nil),
			c.worker.QueueBind(target, source, second, false, nil))
	})
	if byPolicy {
		g.extendPolicy(object{"dead-letter-exchange": first})
	}
}

func (g *backlogGenerator) extendPolicy(keys object) {
	definition := maps.Clone(g.policy)
	maps.Copy(definition, keys)
	g.setPolicy(definition)
}

func (g *backlogGenerator) setPolicy(definition object) {
	g.policy = definition
	g.do("set the policy "+text(definition), func(c *backlogClient) error { return c.setPolicy(definition) })
}

func (g *backlogGenerator) publish(n int, expiration string) {
	if n == 0 {
		return
	}
	numbers, m := span{from: g.ready.to, to: g.ready.to + n}, g.message
	m.Expiration = expiration
	g.ready.to += n
	what := fmt.Sprintf("publish %s bytes=%d mode=%d expiration=%q", numbers, len(m.Body), m.DeliveryMode, expiration)
	g.do(what, func(c *backlogClient) error { return c.publish(numbers, m) })
}

func (g *backlogGenerator) drain(name string, want span) {
	g.ask("drain "+name, contents{}.with(want), func(c *backlogClient) (any, error) { return c.drain(name) })
}

// The causes. Each ends with an answer.

func (g *backlogGenerator) backlogDies(reason string) {
	g.dead = span{g.ready.from, g.ready.from + g.backlog, reason}
	g.ready.from = g.dead.to
}

func (g *backlogGenerator) setLimit() {
	if !g.quorum && g.IntN(3) == 0 { // see bytesAreBodies
		g.extendPolicy(object{"max-length-bytes": g.kept * len(g.message.Body)})
		return
	}
	g.extendPolicy(object{"max-length": g.kept})
}

func (g *backlogGenerator) lowerLimit() {
	g.publish(g.backlog+g.kept, "")
	g.setLimit()
	g.backlogDies("maxlen")
	if g.IntN(3) > 0 {
		g.answer()
		return
	}
	g.awaitRabbitMQ() // the policy's answer is the only one
}

func (g *backlogGenerator) publishOverLimit() {
	g.setLimit()
	g.publish(g.backlog+g.kept, "")
	g.backlogDies("maxlen")
	g.answer()
}

// expire keeps expired messages behind one without a TTL, so that all are due at a known step.
func (g *backlogGenerator) expire() {
	g.publish(1, "")
	g.publish(g.backlog, "1")
	g.publish(g.kept, "")
	g.do("let the TTL pass", func(*backlogClient) error {
		time.Sleep(20 * time.Millisecond)
		return nil
	})
	g.get()
	g.backlogDies("expired")
	g.answer()
}

func (g *backlogGenerator) holdBacklog() {
	g.publish(g.backlog+g.kept, "")
	g.do(fmt.Sprint("receive ", g.backlog), func(c *backlogClient) error { return c.hold(g.backlog) })
}

func (g *backlogGenerator) nackBacklog(requeue bool) {
	g.nacked = true
	transacted := g.IntN(3) == 0
	g.do(fmt.Sprintf("nack all requeue=%t transacted=%t", requeue, transacted), func(c *backlogClient) error {
		if transacted {
			return cmp.Or(c.worker.Tx(), c.worker.Nack(c.lastHeld, true, requeue), c.worker.TxCommit())
		}
		return c.worker.Nack(c.lastHeld, true, requeue)
	})
}

func (g *backlogGenerator) reject() {
	g.holdBacklog()
	g.nackBacklog(false)
	g.backlogDies("rejected")
	g.answer()
}

func (g *backlogGenerator) requeue() {
	g.holdBacklog()
	reason := "delivery_limit"
	if !g.quorum {
		reason = "maxlen"
		g.setLimit()
	}
	g.nackBacklog(true)
	g.backlogDies(reason)
	g.answer()
}

// The answers.

func (g *backlogGenerator) answer() {
	if g.quorum {
		g.awaitRabbitMQ()
	}
	oneOf(g, g.redeclare, g.get, g.purge, g.deleteSource)()
}

// awaitRabbitMQ is for where only amqpd's answer waits for the dead letters. RabbitMQ answers a policy before its
// queues have applied it, a declare can overtake a nack, and a request to a quorum queue can overtake earlier commands.
func (g *backlogGenerator) awaitRabbitMQ() {
	g.do("on RabbitMQ only: wait for the dead letters", func(c *backlogClient) error {
		for c.rabbitMQ {
			q, err := c.atTargets.QueueDeclarePassive(target, true, false, false, false, nil)
			if err != nil || q.Messages >= g.backlog {
				return err
			}
			time.Sleep(10 * time.Millisecond)
		}
		return nil
	})
}

func (g *backlogGenerator) redeclare() {
	if g.nacked && !g.quorum {
		g.awaitRabbitMQ()
	}
	passive := g.IntN(2) == 0
	g.ask(fmt.Sprint("declare the source passive=", passive), g.ready.count(), func(c *backlogClient) (any, error) {
		declare := c.worker.QueueDeclare
		if passive {
			declare = c.worker.QueueDeclarePassive
		}
		q, err := declare(source, true, false, false, false, g.arguments)
		return q.Messages, err
	})
}

func (g *backlogGenerator) get() {
	want := "empty"
	if g.ready.count() > 0 {
		want = fmt.Sprint(g.ready.from)
		g.ready.from++
	}
	g.ask("get", want, func(c *backlogClient) (any, error) {
		d, _, err := c.worker.Get(source, true)
		return cmp.Or(d.MessageId, "empty"), err
	})
}

func (g *backlogGenerator) purge() {
	g.ask("purge", g.ready.count(), func(c *backlogClient) (any, error) { return c.worker.QueuePurge(source, false) })
	g.ready.from = g.ready.to
}

func (g *backlogGenerator) deleteSource() {
	ifEmpty := g.IntN(2) == 0 && g.ready.count() == 0 && !g.quorum // RabbitMQ refuses it for a quorum queue
	g.ask(fmt.Sprint("delete the source if-empty=", ifEmpty), g.ready.count(), func(c *backlogClient) (any, error) {
		return c.worker.QueueDelete(source, false, ifEmpty, false)
	})
	g.deleted = true
}

// The removals. They work in any order.

func (g *backlogGenerator) unbindTarget() {
	g.do("unbind the target", func(c *backlogClient) error { return c.worker.QueueUnbind(target, source, second, nil) })
}

func (g *backlogGenerator) removeExchange() {
	if g.IntN(3) == 0 {
		g.do("unbind the exchanges", func(c *backlogClient) error { return c.worker.ExchangeUnbind(second, source, first, false, nil) })
		return
	}
	name := oneOf(g, first, second)
	g.do("delete the exchange "+name, func(c *backlogClient) error { return c.worker.ExchangeDelete(name, false, false) })
}

func (g *backlogGenerator) bindLatecomer() {
	g.do("replace the first exchange by one for the latecomer", func(c *backlogClient) error {
		return cmp.Or(
			c.worker.ExchangeDelete(first, false, false),
			c.worker.ExchangeDeclare(first, "fanout", true, false, false, false, nil),
			c.worker.QueueBind(latecomer, "", first, false, nil))
	})
}

func (g *backlogGenerator) removePolicy() {
	if len(g.policy) > 0 {
		g.setPolicy(object{})
	}
}

func (g *backlogGenerator) redirect() {
	g.setPolicy(object{"dead-letter-exchange": "", "dead-letter-routing-key": latecomer})
}
