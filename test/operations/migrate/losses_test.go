package migrate

import (
	"fmt"
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

var delayArguments = amqp.Table{"x-message-ttl": 3_600_000, "x-dead-letter-exchange": "amq.direct", "x-dead-letter-routing-key": "k"}

// duringMove runs the command, and calls f once the first pass has been planned.
func (p *pair) duringMove(f func()) string {
	return p.inject(fault{Method: p.batchMethod(), call: f})
}

// batchMethod returns a method that the proxy sees for each batch.
func (p *pair) batchMethod() uint32 {
	if p.flag == "--to" {
		return txCommit
	}
	return basicAck
}

// bothWays has the cases that are the same for --from and --to.
var bothWays = map[string]func(t *testing.T, p *pair, from, to side){
	"a delay queue stays until its route is whole": func(t *testing.T, p *pair, from, to side) {
		from.fill("work", false, nil, nil)
		from.ask("POST", "bindings/{}/e/amq.direct/q/work", object{"routing_key": "k"}, nil)
		from.fill("q", false, delayArguments, numbered(1))
		p.expect(0, []string{"--dry-run"})
		p.expect(0, nil)
		to.ask("DELETE", "bindings/{}/e/amq.direct/q/work/k", nil, nil)
		from.fill("q", false, delayArguments, numbered(3))
		p.expect(exitLeft, []string{"--dry-run"}, "lacks its binding to 'work'")
		p.expect(exitLeft, nil, "lacks its binding to 'work'")
		must.Equal(t, from.length("q"), 3)
		p.expect(0, []string{"--overwrite"})
		must.Equal(t, to.length("q"), 4)
	},
	"a delay queue stays while its destination is full": func(t *testing.T, p *pair, from, to side) {
		from.fill("work", false, amqp.Table{"x-max-length": 10}, numbered(8))
		from.ask("POST", "bindings/{}/e/amq.direct/q/work", object{"routing_key": "k"}, nil)
		p.expect(0, nil)
		from.fill("q", false, delayArguments, numbered(3))
		p.expect(exitLeft, nil, "could be lost at queue 'work'")
		must.Equal(t, to.drain("work"), numbered(8))
		p.expect(0, nil)
	},
	"an interrupted move resumes although its dead letters have a limit": func(t *testing.T, p *pair, from, to side) {
		from.fill("dead", false, amqp.Table{"x-max-length": 10}, nil)
		from.ask("POST", "bindings/{}/e/amq.direct/q/dead", object{"routing_key": "k"}, nil)
		from.fill("q", false, delayArguments, numbered(1600))
		p.inject(fault{Method: p.batchMethod(), Do: "interrupt"})
		p.expect(0, nil)
		must.Equal(t, to.length("q"), 1600)
	},
	"a new limit does not drop what has just arrived": func(t *testing.T, p *pair, from, to side) {
		from.fill("q", false, nil, nil)
		p.expect(0, nil)
		from.policy("policies", "cap", 0, object{"max-length": 2})
		to.fill("q", false, amqp.Table{"x-queue-type": "classic"}, numbered(5))
		p.expect(65, nil, "max-length would be 2, with 5 messages")
		must.Equal(t, to.length("q"), 5)
	},
	"a limit in bytes drops nothing when the command is repeated": func(t *testing.T, p *pair, from, to side) {
		queues := map[string]amqp.Table{
			"drops":   {"x-max-length-bytes": 400},
			"rejects": {"x-max-length-bytes": 400, "x-overflow": "reject-publish", "x-message-ttl": 3_600_000},
		}
		for run, code := range []int{0, exitLeft} {
			var bodies []string
			for i := range 80 {
				bodies = append(bodies, fmt.Sprintf("%d%03d", run, i))
			}
			for name, arguments := range queues {
				from.fill(name, false, arguments, bodies)
			}
			p.expect(code, nil)
		}
		for name := range queues {
			different := map[string]bool{}
			for _, body := range append(from.drain(name), to.drain(name)...) {
				different[body] = true
			}
			must.Equal(t, len(different), 160)
		}
	},
	"messages that are held or published during the move are named": func(t *testing.T, p *pair, from, _ side) {
		from.fill("q", false, nil, numbered(1))
		held := map[string]amqp.Table{"classic": nil, "quorum": quorum}
		for name, arguments := range held {
			from.fill(name, false, arguments, nil)
		}
		ch, done := from.connect()
		defer done()
		out := p.duringMove(func() {
			from.fill("new", false, nil, numbered(1))
			from.fill("stream", false, streamType, numbered(1))
			for name, arguments := range held {
				from.fill(name, false, arguments, numbered(1))
				_, _, _ = ch.Get(name, false)
			}
		})
		_, reasons, _ := strings.Cut(out, "but not all")
		for _, name := range []string{"'classic'", "'quorum'", "'new'", "'stream'"} {
			if !strings.Contains(reasons, name) {
				t.Errorf("%s is not named:\n%s", name, out)
			}
		}
	},
	"the dry run counts the temporary queues": func(_ *testing.T, p *pair, from, _ side) {
		from.fill("q", false, nil, numbered(1))
		from.ask("PUT", "vhost-limits/{}/max-queues", object{"value": 1}, nil)
		p.expect(exitLeft, []string{"--dry-run"}, "max-queues to 2 on the source", "max-queues to 3 on the target")
		from.ask("PUT", "vhost-limits/{}/max-queues", object{"value": 3}, nil)
		p.expect(0, nil)
	},
	"no user gets the default password": func(t *testing.T, p *pair, from, to side) {
		absent, present := "absent-"+from.vhost, "present-"+from.vhost
		to.ask("PUT", "users/"+present, object{"password": "secret", "tags": "administrator"}, nil)
		defer to.ask("DELETE", "users/"+present, nil, nil)
		for _, name := range []string{absent, present} {
			from.ask("PUT", "users/"+name, object{"password": "guest", "tags": "administrator"}, nil)
			defer from.ask("DELETE", "users/"+name, nil, nil)
			from.ask("PUT", "permissions/{}/"+name, object{"configure": "", "write": "", "read": ".*"}, nil)
		}
		p.expect(0, []string{"--overwrite"}, absent+"' is left out", present+"' stays as it is")
		must.Equal(t, to.logsIn(absent, "guest"), false)
		must.Equal(t, to.logsIn(present, "secret"), true)
	},
}

func TestBothWays(t *testing.T) {
	for _, flag := range []string{"--from", "--to"} {
		t.Run(flag, func(t *testing.T) {
			if os.Getenv("MIGRATE_TO") == "" { // parallel tests would share the RabbitMQ
				t.Parallel()
			}
			n := startWayBack(t, os.Getenv("MIGRATE_TO"), os.Getenv("MIGRATE_TO_HTTP"))
			for name, run := range bothWays {
				t.Run(name, func(t *testing.T) {
					p := n.pair(t)
					p.flag = flag
					if flag == "--to" {
						run(t, p, p.target, p.source)
					} else {
						run(t, p, p.source, p.target)
					}
				})
			}
		})
	}
}

func TestQueueWithARateStaysOnTheSource(t *testing.T) {
	t.Setenv("MIGRATE_FROM", "") // RabbitMQ has no rate
	p := startNodes(t).pair(t)
	p.source.fill("q", false, nil, numbered(3))
	p.source.policy("policies", "slow", 0, object{"max-delivery-rate": "1/h"})
	p.expect(exitLeft, nil, "its max-delivery-rate on the source would hold back the move")
	must.Equal(t, p.source.length("q"), 3)
	p.source.ask("DELETE", "policies/{}/slow", nil, nil)
	p.expect(0, nil)
	must.Equal(t, p.target.length("q"), 3)
}
