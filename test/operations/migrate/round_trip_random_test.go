package migrate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/must"
)

// A queue with a limit in bytes has room for one backlog and the slow publisher's messages, but not for two backlogs. So
// the source never drops a message, and the target does if the command overfills it.
const (
	paddedBytes  = 1000
	byteLimit    = 110 * paddedBytes
	backlog      = 70
	slowMessages = 25
)

// topology is the random part of a round trip: queues with limits in bytes, and delay queues that lead to the queue "due".
type topology struct {
	t               *testing.T
	limited, delays []string

	mu      sync.Mutex
	sent    int
	missing map[string]bool // the messages that are confirmed and not yet consumed
}

func declareTopology(t *testing.T, s side) *topology {
	seed := testseed.Value()
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	o := &topology{t: t, missing: map[string]bool{}}
	declare := func(name string, settings object) {
		arguments := object{"x-queue-type": pick("classic", "quorum")}
		by := pick("arguments", "policy")
		t.Logf("seed %d: %s is %s, with %v in its %s", seed, name, arguments["x-queue-type"], settings, by)
		if by == "policy" {
			s.ask("PUT", "policies/{}/"+name, object{"pattern": "^" + name, "apply-to": "queues", "priority": 1, "definition": settings}, nil)
			settings = nil
		}
		for key, value := range settings {
			arguments["x-"+key] = value
		}
		s.ask("PUT", "queues/{}/"+name, object{"durable": true, "arguments": arguments}, nil)
	}
	s.fill("due", false, nil, nil)
	for i := range 3 {
		limited, delay := fmt.Sprint("limited-", i), fmt.Sprint("delay-", i)
		declare(limited, object{"max-length-bytes": byteLimit, "overflow": pick("drop-head", "drop-head", "reject-publish")})
		next, exchange := pick(append([]string{"due"}, o.delays...)...), pick("", "after-"+delay)
		if exchange != "" {
			s.ask("PUT", "exchanges/{}/"+exchange, object{"type": pick("direct", "topic", "fanout"), "durable": true}, nil)
			s.ask("POST", "bindings/{}/e/"+exchange+"/q/"+next, object{"routing_key": next}, nil)
		}
		declare(delay, object{"message-ttl": 300 + random.IntN(1200), "dead-letter-exchange": exchange, "dead-letter-routing-key": next})
		o.limited = append(o.limited, limited)
		o.delays = append(o.delays, delay)
	}
	return o
}

func (o *topology) names() []string { return slices.Concat(o.limited, o.delays, []string{"due"}) }

// publish adds n confirmed messages to a queue.
func (o *topology) publish(ch *amqp.Channel, name string, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	var confirms []*amqp.DeferredConfirmation
	for range n {
		o.sent++
		id := fmt.Sprint(name, "/", o.sent)
		o.missing[id] = true
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%*s", paddedBytes, id)}
		confirm, err := ch.PublishWithDeferredConfirm("", name, false, false, message)
		if err != nil {
			o.t.Error(err)
			return
		}
		confirms = append(confirms, confirm)
	}
	for _, confirm := range confirms {
		if !confirm.Wait() {
			o.t.Errorf("%s refuses a message", name)
		}
	}
}

// topUp gives each queue a backlog. The command must not be running.
func (o *topology) topUp(s side) {
	ch, done := s.connect()
	defer done()
	must.OK(o.t, ch.Confirm(false))
	for _, name := range o.names() {
		o.publish(ch, name, backlog-s.length(name))
	}
}

// publishSlowly publishes to every queue, with growing pauses so that it outlasts a slow broker, until stop is called.
func (o *topology) publishSlowly(s side) (stop func()) {
	ch, done := s.connect()
	must.OK(o.t, ch.Confirm(false))
	stopped := make(chan struct{})
	var publisher sync.WaitGroup
	publisher.Go(func() {
		for i := range slowMessages {
			select {
			case <-stopped:
				return
			case <-time.After(time.Duration(i*i) * 10 * time.Millisecond):
			}
			for _, name := range o.names() {
				o.publish(ch, name, 1)
			}
		}
	})
	return sync.OnceFunc(func() {
		close(stopped)
		publisher.Wait()
		done()
	})
}

// consume empties queues, and returns the number of messages that are still missing.
func (o *topology) consume(s side, names ...string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range names {
		ch, done := s.connect()
		for {
			d, found, err := ch.Get(name, true) // a consumer would lose dead letters that arrive as it leaves
			must.OK(o.t, err)
			if !found {
				break
			}
			delete(o.missing, strings.TrimSpace(string(d.Body)))
		}
		done()
	}
	return len(o.missing)
}

// finish repeats the command, and makes room on the target, for as long as only queues of the topology are left behind.
func (o *topology) finish(p *pair, to side) (out string, code int) {
	for range 5 {
		o.consume(to, o.limited...)
		out, code = p.run()
		if code != exitLeft {
			break
		}
		_, reasons, _ := strings.Cut(out, "but not all:")
		for name := range tripQueues {
			if strings.Contains(reasons, "'"+name+"'") {
				return out, code
			}
		}
	}
	o.consume(to, o.limited...)
	return out, code
}
