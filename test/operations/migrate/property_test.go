package migrate

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"pgregory.net/rapid"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// drawnQueue is a randomly generated source queue and its messages.
type drawnQueue struct {
	name       string
	autoDelete bool
	arguments  amqp.Table
	bodies     []string
	consumer   bool // a client consumes from it, without acknowledging
}

func (q drawnQueue) quorum() bool { return q.arguments["x-queue-type"] == "quorum" }

// drawQueue generates a queue whose messages neither expire nor overflow during a test.
func drawQueue(t *rapid.T, name string) drawnQueue {
	q := drawnQueue{name: name, arguments: amqp.Table{}, bodies: numbered(rapid.SampledFrom([]int{600, 40, 1100, 17, 1, 0}).Draw(t, "messages"))}
	if rapid.Bool().Draw(t, "identical") {
		q.bodies = slices.Repeat([]string{"the same"}, len(q.bodies))
	}
	choices := []amqp.Table{
		{"x-expires": 3_600_000}, {"x-message-ttl": 3_600_000}, {"x-single-active-consumer": true}, {"x-dead-letter-exchange": "amq.fanout"},
		{"x-max-length": len(q.bodies) + 1}, {"x-max-length-bytes": len(strings.Join(q.bodies, "")) + 1}, {"x-overflow": "reject-publish"},
	}
	switch rapid.SampledFrom([]string{"quorum", "classic", "auto-delete"}).Draw(t, "kind") {
	case "quorum":
		q.arguments["x-queue-type"] = "quorum"
		choices = append(choices, amqp.Table{"x-delivery-limit": rapid.SampledFrom([]int{20, 0, 2}).Draw(t, "limit")})
	case "auto-delete":
		q.autoDelete = true
		fallthrough
	default:
		choices = append(choices, amqp.Table{"x-max-priority": 3})
	}
	for _, choice := range choices {
		for key, value := range choice {
			if rapid.IntRange(0, 2).Draw(t, key) == 2 {
				q.arguments[key] = value
			}
		}
	}
	// Add a consumer only if its disconnect cannot drop a message, so that any loss is the command's
	// fault.
	q.consumer = !q.autoDelete && q.arguments["x-delivery-limit"] != 0 && rapid.IntRange(0, 7).Draw(t, "consumer") == 7
	return q
}

var (
	policies = []object{
		nil, {"dead-letter-exchange": "amq.fanout"}, {"max-length": 100_000, "overflow": "reject-publish"},
		{"message-ttl": 3_600_000, "expires": 3_600_000}, {"delivery-limit": 1}, {"delivery-limit": 25, "dead-letter-exchange": "amq.fanout"},
	}
	operatorPolicies = []object{nil, {"max-length": 100_000}, {"delivery-limit": 3}, {"message-ttl": 3_600_000}}
	// targetPolicies are limits that apply only on the target.
	targetPolicies = []object{nil, nil, nil, {"max-length": 30}, {"max-length": 30, "overflow": "reject-publish"}, {"max-length-bytes": 100}, {"message-ttl": 1}}

	faults = rapid.Custom(func(t *rapid.T) fault {
		return fault{
			Method: rapid.SampledFrom([]uint32{basicAck, basicCancel}).Draw(t, "method"),
			Skip:   rapid.SampledFrom([]int{0, 0, 1, 0, 2}).Draw(t, "skip"), Delivered: rapid.Bool().Draw(t, "delivered"),
			Do: rapid.SampledFrom([]string{"kill", "cut", "interrupt"}).Draw(t, "do"),
		}
	})
)

// For any queues, policies and interruptions, each message ends up on the target or stays on the
// source, exactly once and in order. The last run names exactly the queues that it did not move.
func TestMigrate_LosesNothing(t *testing.T) {
	n := startNodes(t)
	must.OK(t, flag.Set("rapid.checks", fmt.Sprint(node.Setting(t, "MIGRATE_ROUNDS", 8))))
	var cases, queues, interruptions, moved, left int
	rapid.Check(t, func(t *rapid.T) {
		p := n.pair(t)
		p.source.fill("dead", false, nil, nil)
		p.source.ask("POST", "bindings/{}/e/amq.fanout/q/dead", object{}, nil)
		var list []drawnQueue
		var consumers []func()
		for i := range rapid.IntRange(1, 3).Draw(t, "queues") {
			q := drawQueue(t, fmt.Sprint("q", i))
			p.source.fill(q.name, q.autoDelete, q.arguments, q.bodies)
			if q.consumer {
				ch, done := p.source.connect()
				t.Cleanup(done)
				must.OK(t, ch.Qos(1, 0, false))
				_, err := ch.Consume(q.name, "", false, false, false, false, nil)
				must.OK(t, err)
				consumers = append(consumers, done)
			}
			list = append(list, q)
		}
		set := func(s side, kind, name string, priority int, choices []object) object {
			definition := rapid.SampledFrom(choices).Draw(t, name)
			if definition != nil {
				s.policy(kind, name, priority, definition)
			}
			return definition
		}
		policy, operator := set(p.source, "policies", "user", 0, policies), set(p.source, "operator-policies", "operator", 0, operatorPolicies)
		onTarget := set(p.target, "policies", "target", 9, targetPolicies)

		for _, f := range rapid.SliceOfN(faults, 1, 4).Draw(t, "faults") {
			out, happened := p.runWith(f)
			t.Logf("%+v: %s", f, out)
			if happened {
				interruptions++
			}
		}
		out, code := p.run()
		t.Logf("exit code %d: %s", code, out)
		for _, done := range consumers {
			done()
		}

		named := 0
		for _, q := range list {
			must.Eventually(t, q.name+" has lost messages", func() bool { return p.target.length(q.name)+p.source.length(q.name) >= len(q.bodies) })
			arrived, stayed := p.target.drain(q.name), p.source.drain(q.name)
			if all := slices.Concat(arrived, stayed); !slices.Equal(all, q.bodies) {
				t.Fatalf("%s: of %d messages the target has %d, the source %d: %v", q.name, len(q.bodies), len(arrived), len(stayed), all)
			}
			isNamed := strings.Contains(out, fmt.Sprintf("\nqueue '%s' in vhost '%s': ", q.name, p.source.vhost))
			mayStay := q.consumer || onTarget != nil || q.quorum() && tight(q.arguments["x-delivery-limit"], policy["delivery-limit"], operator["delivery-limit"])
			if isNamed && !mayStay || !isNamed && (len(stayed) > 0 || q.consumer) || q.consumer && len(arrived) > 0 {
				t.Fatalf("%s: %d messages arrived, %d stayed; named: %v", q.name, len(arrived), len(stayed), isNamed)
			}
			if isNamed {
				named++
			}
			queues, moved, left = queues+1, moved+len(arrived), left+len(stayed)
		}
		if dead := p.source.length("dead") + p.target.length("dead"); dead > 0 || (code == 0) != (named == 0) {
			t.Fatalf("%d dead-lettered messages; exit code %d with %d queues left", dead, code, named)
		}
		must.Eventually(t, "the command has left something behind", func() bool {
			return len(p.source.leftovers()) == 0 && (code != 0 || len(p.target.leftovers()) == 0)
		})
		cases++
	})
	t.Logf("%d cases, %d queues, %d interruptions: %d messages moved, %d left on the source", cases, queues, interruptions, moved, left)
}

// tight reports whether any of the delivery limits is below RabbitMQ's default.
func tight(limits ...any) bool {
	return slices.ContainsFunc(limits, func(limit any) bool {
		n, isSet := limit.(int)
		return isSet && n < 20
	})
}
