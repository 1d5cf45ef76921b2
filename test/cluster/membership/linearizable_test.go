package membership

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	amqp "github.com/rabbitmq/amqp091-go"
)

// queueOp is a client's operation on a queue, which may be bound to one exchange.
type queueOp struct {
	queue  string
	verb   string // declare, look, delete, bind, unbind, route
	length int    // x-max-length, for declare
}

// The results of an operation. An empty result means that there was no reply, so the operation may or
// may not take effect.
const (
	done      = "done"
	different = "different" // the queue exists with another x-max-length
	absent    = "absent"    // the queue or its binding does not exist
)

// definition is the state of a queue as clients can observe it.
type definition struct {
	length int // 0 if the queue does not exist
	bound  bool
}

// definitionsModel is the sequential model for porcupine: a single node that performs one operation at
// a time.
var definitionsModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		by := map[string][]porcupine.Operation{}
		for _, o := range history {
			queue := o.Input.(queueOp).queue
			by[queue] = append(by[queue], o)
		}
		var parts [][]porcupine.Operation
		for _, part := range by {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return definition{} },
	Step: func(state, input, output any) (bool, any) {
		now, outcome := input.(queueOp).apply(state.(definition))
		return output == "" || output == outcome, now
	},
	DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v: %s", input, output) },
}

// apply returns the queue's new state and the operation's result.
func (w queueOp) apply(q definition) (now definition, outcome string) {
	exists := q.length != 0
	switch {
	case w.verb == "declare" && !exists:
		return definition{length: w.length}, done
	case w.verb == "declare" && q.length != w.length:
		return q, different
	case w.verb == "delete":
		return definition{}, done
	case w.verb == "bind" && exists:
		return definition{q.length, true}, done
	case w.verb == "unbind":
		return definition{q.length, false}, done
	case w.verb == "route" && q.bound, w.verb == "look" && exists, w.verb == "declare":
		return q, done
	}
	return q, absent
}

// opHistory records the clients' operations on definitions, and their results.
type opHistory struct {
	began time.Time

	mu      sync.Mutex
	count   int
	history []porcupine.Operation
	total   int // operations checked so far
}

// opsPerQueue is the number of operations on a queue before the clients move on to the next queue.
const opsPerQueue = 40

// verbs lists the operations; repeats make an operation more likely. "route" publishes a message to
// see whether it reaches the queue.
var verbs = []string{"declare", "declare", "look", "delete", "bind", "bind", "unbind", "route", "route"}

// define makes a client run up to 20 random operations. It stops at the first error.
func (b *opHistory) define(c *client, number int) {
	stop := c.watchdog()
	err := c.ch.Confirm(false)
	stop()
	returned := c.ch.NotifyReturn(make(chan amqp.Return, 1))
	for range 20 {
		if err != nil || !c.running() {
			return
		}
		b.mu.Lock()
		b.count++
		w := queueOp{fmt.Sprintf("defined.%d.%d", c.seed, b.count/opsPerQueue), "", 1 + c.random.IntN(2)}
		b.mu.Unlock()
		w.verb = verbs[c.random.IntN(len(verbs))]
		o := porcupine.Operation{ClientId: number, Input: w, Call: int64(time.Since(b.began))}
		stop := c.watchdog()
		var outcome string
		outcome, err = c.perform(w, returned)
		stop()
		o.Output, o.Return = outcome, int64(time.Since(b.began))
		if outcome == "" {
			o.Return = math.MaxInt64
		}
		if outcome != unreachable {
			b.mu.Lock()
			b.history = append(b.history, o)
			b.mu.Unlock()
		}
	}
}

// unreachable is the result of an operation on a queue whose node is down. The operation had no
// effect.
const unreachable = "unreachable"

// perform runs an operation and returns its result. After an error the channel is unusable.
func (c *client) perform(w queueOp, returned <-chan amqp.Return) (outcome string, err error) {
	switch w.verb {
	case "declare":
		_, err = c.ch.QueueDeclare(w.queue, true, false, false, false, amqp.Table{"x-max-length": w.length})
	case "look":
		_, err = c.ch.QueueDeclarePassive(w.queue, true, false, false, false, nil)
	case "delete":
		_, err = c.ch.QueueDelete(w.queue, false, false, false)
	case "bind":
		err = c.ch.QueueBind(w.queue, w.queue, "amq.direct", false, nil)
	case "unbind":
		err = c.ch.QueueUnbind(w.queue, w.queue, "amq.direct", nil)
	case "route":
		return c.route(w.queue, returned)
	}
	if err == nil {
		return done, nil
	}
	var refusal *amqp.Error
	if !errors.As(err, &refusal) {
		return "", err
	}
	switch {
	case refusal.Code == amqp.PreconditionFailed:
		return different, err
	case refusal.Code == amqp.NotFound && strings.Contains(refusal.Reason, "down or inaccessible"):
		return unreachable, err
	case refusal.Code == amqp.NotFound && strings.Contains(refusal.Reason, "no queue"):
		return absent, err
	}
	return "", err
}

// route publishes a mandatory message to find out whether the queue is bound.
func (c *client) route(queue string, returned <-chan amqp.Return) (outcome string, err error) {
	confirm, err := c.ch.PublishWithDeferredConfirm("amq.direct", queue, true, false, amqp.Publishing{})
	if err != nil {
		return unreachable, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), replyTimeout)
	defer cancel()
	ok, err := confirm.WaitContext(ctx)
	if err != nil || !ok {
		return unreachable, errors.Join(err, errNotConfirmed)
	}
	// A return arrives before its confirm. A receive would also succeed after the connection has ended.
	if len(returned) == 0 {
		return done, nil
	}
	<-returned
	return absent, nil
}

var errNotConfirmed = errors.New("a message was not confirmed")

// linearizable reports whether a single node could have produced this history.
//
// One node may route by a change that is still unanswered while clients of another node see the old
// state. So each "route" operation is checked without the other ones, and its return time is extended
// to that of the changes in progress.
func linearizable(part []porcupine.Operation) porcupine.CheckResult {
	const timeout = 20 * time.Second
	if result := porcupine.CheckOperationsTimeout(definitionsModel, part, timeout); result != porcupine.Illegal {
		return result
	}
	routes := func(o porcupine.Operation) bool { return o.Input.(queueOp).verb == "route" }
	rest := slices.DeleteFunc(slices.Clone(part), routes)
	worst := porcupine.CheckOperationsTimeout(definitionsModel, rest, timeout)
	for _, o := range part {
		if worst != porcupine.Ok || !routes(o) {
			continue
		}
		seen := o.Return
		for _, other := range rest {
			if other.Call < seen {
				o.Return = max(o.Return, min(other.Return, seen+int64(propagationTime)))
			}
		}
		worst = porcupine.CheckOperationsTimeout(definitionsModel, append(slices.Clone(rest), o), timeout)
	}
	return worst
}

// propagationTime is the longest that a change takes to reach all nodes. Nodes that lack the change by
// then are fenced.
const propagationTime = 5 * time.Second

// Routing must reflect all changes that were answered earlier, and may reflect changes in progress.
func TestLinearizable(t *testing.T) {
	t.Parallel()
	did := func(verb string, length int, outcome string, call, back int64) porcupine.Operation {
		return porcupine.Operation{Input: queueOp{"q", verb, length}, Output: outcome, Call: call, Return: back}
	}
	made, bound := did("declare", 2, done, 1, 2), did("bind", 0, done, 3, 4)
	deleted := did("delete", 0, done, 10, 20)
	for _, c := range []struct {
		name string
		want porcupine.CheckResult
		then []porcupine.Operation
	}{
		{"a publisher sees a deletion before others do", porcupine.Ok,
			[]porcupine.Operation{deleted, did("route", 0, absent, 11, 12), did("declare", 1, different, 13, 14), did("declare", 1, done, 15, 21)}},
		{"a publisher misses a deletion that was answered", porcupine.Illegal,
			[]porcupine.Operation{deleted, did("route", 0, done, 21, 22)}},
		{"a publisher sees a deletion that nobody asked for yet", porcupine.Illegal,
			[]porcupine.Operation{did("route", 0, absent, 5, 6), deleted}},
		{"a client sees a queue after another client has seen it deleted", porcupine.Illegal,
			[]porcupine.Operation{deleted, did("look", 0, absent, 11, 12), did("look", 0, done, 13, 14)}},
	} {
		if got := linearizable(append([]porcupine.Operation{made, bound}, c.then...)); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// check checks that the recorded history is linearizable, and clears it.
func (b *opHistory) check(t testing.TB) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, part := range definitionsModel.Partition(b.history) {
		switch linearizable(part) {
		case porcupine.Ok:
		case porcupine.Unknown:
			t.Logf("the linearizability check of %d operations on one queue timed out", len(part))
		case porcupine.Illegal:
			var text strings.Builder
			for _, o := range part {
				fmt.Fprintf(&text, "%d %9d-%9d %v: %v\n", o.ClientId, o.Call/1000, o.Return/1000, o.Input, o.Output)
			}
			t.Errorf("the history is not linearizable (times in µs):\n%s", text.String())
		}
	}
	b.total += len(b.history)
	b.history = nil
}

// startDefiners adds n clients to a load that change definitions and test their routing.
func (b *opHistory) startDefiners(w *load, n int) {
	for i := range n {
		w.start(func(c *client) { b.define(c, i) })
	}
}
