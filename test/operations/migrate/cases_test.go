package migrate

import (
	"os"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/migrate/mover"
	"amqpd/test/internal/must"
)

const exitLeft = 69 // exit code if messages remain on the source

var quorum = amqp.Table{"x-queue-type": "quorum"}

func limited(n int) amqp.Table { return amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": n} }

// has checks that the queue "q" holds exactly these messages on the source and on the target.
func (p *pair) has(onSource, onTarget []string) {
	p.t.Helper()
	must.Eventually(p.t, "the source has lost messages", func() bool { return p.source.length("q") >= len(onSource) })
	if source, target := p.source.drain("q"), p.target.drain("q"); !slices.Equal(source, onSource) || !slices.Equal(target, onTarget) {
		p.t.Fatalf("the source has %d messages, want %d; the target %d, want %d: %.20q", len(source), len(onSource), len(target), len(onTarget), target)
	}
}

// inject is like runWith, but fails the test if the fault is not triggered.
func (p *pair) inject(f fault, flags ...string) string {
	p.t.Helper()
	out, happened := p.runWith(f, flags...)
	if !happened {
		p.t.Fatalf("the fault %+v was not triggered: %s", f, out)
	}
	return out
}

var cases = map[string]func(t *testing.T, p *pair){
	"a dry run changes nothing, and reports what a run would leave behind": func(t *testing.T, p *pair) {
		p.source.fill("q", true, nil, numbered(3))
		p.source.fill("strict", false, limited(1), numbered(2))
		p.expect(exitLeft, []string{"--dry-run"}, "'q' in vhost '"+p.source.vhost+"': 3 messages", "delivery limit is 1")
		var queues []object
		if p.target.ask("GET", "queues/{}", nil, &queues); len(queues)+len(p.target.leftovers()) > 0 {
			t.Errorf("the target has %v and %v", queues, p.target.leftovers())
		}
		ch, done := p.source.connect()
		defer done()
		if d, ok, err := ch.Get("q", false); !ok || d.Redelivered || d.MessageCount != 2 {
			t.Errorf("the first message is %+v, %v", d, err)
		}
	},
	"links are set last, and those to another broker only on request": func(t *testing.T, p *pair) {
		if os.Getenv("MIGRATE_FROM") != "" {
			t.Skip("the source may lack the shovel plugin")
		}
		for name, uri := range map[string]string{"near": "amqp:///" + p.source.vhost, "far": p.target.amqp + "/missing"} {
			value := object{"src-uri": uri, "src-queue": name, "dest-uri": uri, "dest-queue": "out"}
			p.source.ask("PUT", "parameters/shovel/{}/"+name, object{"value": value}, nil)
		}
		must.Eventually(t, "the source's shovel does not run", func() bool {
			var shovels []object
			p.source.ask("GET", "shovels/{}", nil, &shovels)
			return slices.ContainsFunc(shovels, func(s object) bool { return s["state"] == "running" })
		})
		for i, run := range []struct {
			flags []string
			text  string
		}{{nil, "shovel 'far' in vhost '" + p.source.vhost + "' is not copied"}, {[]string{"--links"}, "Copying the shovels"}} {
			p.expect(exitLeft, run.flags, run.text) // the shovel consumes its queue
			var shovels []object
			if p.target.ask("GET", "parameters/shovel/{}", nil, &shovels); len(shovels) != i+1 {
				t.Errorf("with %v the target has %v", run.flags, shovels)
			}
		}
	},
	"identical messages arrive once, whether the acknowledgement was lost or not": func(_ *testing.T, p *pair) {
		same := slices.Repeat([]string{"same"}, 1200)
		p.source.fill("q", false, nil, same)
		p.inject(fault{Method: basicAck, Do: "kill"})
		p.inject(fault{Method: basicAck, Skip: 1, Do: "kill", Delivered: true})
		p.expect(0, nil)
		p.has(nil, same)
	},
	"where identical messages cannot be told apart they arrive twice, with a warning": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, nil, []string{"same", "same", "other"})
		p.inject(fault{Method: basicAck, Do: "kill"})
		p.source.fill("q", false, nil, []string{"late"})
		p.expect(0, nil, "2 messages may have arrived twice")
		p.has(nil, []string{"same", "same", "other", "same", "same", "late"})
	},
	"an auto-delete queue survives every interruption": func(_ *testing.T, p *pair) {
		p.source.fill("q", true, nil, numbered(600))
		for _, do := range []string{"interrupt", "kill", "cut"} {
			p.inject(fault{Method: basicCancel, Skip: 3, Do: do})
		}
		p.expect(0, nil)
		p.has(nil, numbered(600))
	},
	"failing runs do not use up a delivery limit": func(_ *testing.T, p *pair) {
		bodies := slices.Insert(numbered(30), 3, strings.Repeat("large", 20_000))
		p.source.fill("q", false, limited(20), bodies)
		for range 5 {
			p.expect(exitLeft, nil, "larger than")
		}
		for range 20 {
			p.run()
		}
		p.expect(exitLeft, nil, "attempts have failed")
		p.has(bodies[1:], bodies[:1])
	},
	"a quorum queue keeps its order through interruptions in a row": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, limited(20), numbered(700))
		p.inject(fault{Method: basicCancel, Skip: 1, Do: "kill"})
		p.inject(fault{Method: basicCancel, Do: "cut"})
		p.inject(fault{Method: basicAck, Do: "kill"})
		p.expect(0, nil)
		p.has(nil, numbered(700))
	},
	"a low delivery limit needs consent": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, quorum, numbered(30))
		p.source.policy("operator-policies", "strict", 0, object{"delivery-limit": 0})
		p.expect(exitLeft, nil, "delivery limit is 0", "--ignore-delivery-limit")
		p.expect(0, []string{"--ignore-delivery-limit"})
		p.has(nil, numbered(30))
	},
	"a policy for all queues does not reach the checkpoint": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, nil, numbered(40))
		p.target.ask("PUT", "operator-policies/{}/others", object{"pattern": "^[^q]", "priority": 7, "definition": object{"max-length": 0}}, nil)
		p.source.ask("PUT", "policies/{}/others", object{"pattern": "^[^q]", "priority": 99, "definition": object{"message-ttl": 0}}, nil)
		p.inject(fault{Method: basicAck, Do: "kill"})
		p.expect(0, nil)
		p.has(nil, numbered(40))
	},
	"a full queue is moved completely": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, amqp.Table{"x-queue-type": "quorum", "x-max-length": 9, "x-overflow": "reject-publish"}, numbered(10))
		p.expect(0, nil)
		p.has(nil, numbered(10))
	},
	"messages that the target has already are not pushed out": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, amqp.Table{"x-max-length": 10}, numbered(10))
		p.target.fill("q", false, amqp.Table{"x-max-length": 10}, []string{"a", "b", "c"})
		p.expect(exitLeft, []string{"--dry-run"}, "length limit")
		p.expect(exitLeft, nil, "length limit")
		p.has(numbered(10)[7:], append([]string{"a", "b", "c"}, numbered(7)...))
	},
	"a batch that the target refuses stays on the source": func(_ *testing.T, p *pair) {
		arguments := amqp.Table{"x-max-length": 3, "x-overflow": "reject-publish"}
		p.source.fill("q", false, arguments, numbered(3))
		p.inject(fault{Method: basicCancel, call: func() { p.target.fill("q", false, arguments, []string{"a", "b", "c"}) }})
		p.expect(exitLeft, nil, "length limit")
		p.target.drain("q")
		p.expect(0, nil)
		p.has(nil, numbered(3))
	},
	"a queue that is deleted on the target loses no batch": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, nil, numbered(3))
		p.inject(fault{Method: basicCancel, call: func() { p.target.ask("DELETE", "queues/{}/q", nil, nil) }})
		p.expect(0, nil)
		p.has(nil, numbered(3))
	},
	"a new consumer stops the move": func(t *testing.T, p *pair) {
		p.source.fill("q", false, nil, numbered(1200))
		ch, done := p.source.connect()
		must.OK(t, ch.Qos(1, 0, false))
		out := p.inject(fault{Method: basicAck, call: func() { _, _ = ch.Consume("q", "", false, false, false, false, nil) }})
		done()
		if n := p.target.length("q"); n > 500 || !strings.Contains(out, "it has consumers") {
			t.Fatalf("%d messages were moved: %s", n, out)
		}
	},
	"queues that cannot be moved are reported and do not block the others": func(t *testing.T, p *pair) {
		p.source.fill("q", false, nil, numbered(3))
		ch, done := p.source.connect()
		defer done()
		_, err := ch.QueueDeclare("mine", false, false, true, false, nil)
		must.OK(t, err)
		unnamed, err := ch.QueueDeclare("", true, false, false, false, nil)
		must.OK(t, err)
		must.OK(t, ch.Publish("", unnamed.Name, false, false, amqp.Publishing{}))
		must.Eventually(t, "a message does not arrive", func() bool { return p.source.length(unnamed.Name) == 1 })
		p.expect(exitLeft, nil, "exclusive", unnamed.Name)
		p.has(nil, numbered(3))
	},
	"a queue keeps its type, whatever the default is": func(t *testing.T, p *pair) {
		p.source.fill("q", true, nil, numbered(3))
		for _, s := range []side{p.source, p.target} {
			s.ask("PUT", "vhosts/{}", object{"default_queue_type": "quorum"}, nil)
		}
		p.inject(fault{Method: basicAck, Do: "kill"})
		p.expect(0, nil)
		var q struct{ Type string }
		if p.target.ask("GET", "queues/{}/q", nil, &q); q.Type != "classic" {
			t.Errorf("the type is %s", q.Type)
		}
		p.has(nil, numbered(3))
	},
	"an application declares its queue on the target as it did on the source": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, nil, []string{"0"})
		p.expect(0, nil)
		p.target.fill("q", false, nil, []string{"1"})
		p.has(nil, numbered(2))
	},
	"a numbered checkpoint is refused": refusesNumberedCheckpoint,
	"an alarm on the target is named": func(_ *testing.T, p *pair) {
		p.source.fill("q", false, nil, numbered(3))
		limit := func(bytes string) {
			must.OK(p.t, amqpd.Command("ctl", "--data-dir", p.data, "set_disk_free_limit", bytes).Run())
		}
		limit("100000GB")
		defer limit("1")
		must.Eventually(p.t, "no alarm", func() bool {
			return amqpd.Command("rabbitmq-diagnostics", "--data-dir", p.data, "check_alarms").Run() != nil
		})
		p.expect(exitLeft, nil, "disk alarm")
		p.has(numbered(3), nil)
	},
	"the target is refused as its own source": func(_ *testing.T, p *pair) {
		p.target.fill("q", false, nil, numbered(3))
		p.source = p.target
		p.expect(78, nil, "the source is this node")
	},
}

// refusesNumberedCheckpoint meets the checkpoint of 0.2.0, whose last batch is on both brokers. The run changes nothing, and so
// the next run is refused too.
func refusesNumberedCheckpoint(t *testing.T, p *pair) {
	p.source.fill("q", false, nil, numbered(4))
	p.target.fill("q", false, nil, numbered(2))
	marks := mover.Queue{Name: "q"}.Checkpoint()
	p.target.fill(marks, false, amqp.Table{"x-max-length": 1}, nil)
	ch, done := p.target.connect()
	must.OK(t, ch.Publish("", marks, false, false, amqp.Publishing{Headers: amqp.Table{"number": int64(1), "count": int64(2)}}))
	must.Eventually(t, "the checkpoint does not arrive", func() bool { return p.target.length(marks) == 1 })
	done()
	for range 2 {
		p.expect(exitLeft, nil, "finish that migration with amqpd 0.9.0")
		must.Eventually(t, "the checkpoint is gone", func() bool { return p.target.length(marks) == 1 })
	}
	p.has(numbered(4), numbered(2))
}

// A cluster commits a transaction separately on each node. Here the queue and the checkpoint are on
// different nodes.
func TestMigrate_IntoCluster(t *testing.T) {
	cluster := amqpd.StartCluster(t, 2, "--sync", "os")
	n := startNodes(t)
	n.target.Stop()
	n.target = cluster.Nodes[0]
	p := n.pair(t)
	other := p.target
	other.amqp = "amqp://guest:guest@" + cluster.Nodes[1].Addr
	other.fill("q", false, nil, nil)
	p.source.fill("q", false, nil, numbered(1200))
	p.inject(fault{Method: basicAck, Do: "kill"})
	if os.Getenv("MIGRATE_ROUNDS") != "" { // slow: the commit waits 30 s for the stopped node
		p.inject(fault{Method: basicCancel, Skip: 1, call: cluster.Nodes[1].Stop})
		cluster.Nodes[1].Restart()
	}
	must.Eventually(t, "the migration does not end", func() bool {
		_, code := p.run()
		return code == 0
	})
	p.has(nil, numbered(1200))
}

func TestMigrate_Cases(t *testing.T) {
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			if os.Getenv("MIGRATE_FROM") == "" { // parallel tests would share the RabbitMQ
				t.Parallel()
			}
			run(t, startNodes(t, "--max-message-size", "64KiB").pair(t))
		})
	}
}
