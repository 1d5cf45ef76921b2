package broker

import (
	"bytes"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/plumbing/disk"
	"amqpd/queue"
)

// wantCountedAtOnce checks that a declare counts n messages in "source", that if-empty refuses the queue, and that neither waits.
func wantCountedAtOnce(k *client, n int) {
	k.t.Helper()
	began := time.Now()
	if counted := sourceDepth(k); counted != n {
		k.t.Errorf("a declare counts %d of %d dead letters", counted, n)
	}
	k.channel(2)
	call[amqp.ChannelClose](k, 2, &amqp.QueueDelete{Queue: "source", IfEmpty: true})
	k.send(2, &amqp.ChannelCloseOk{})
	if waited := time.Since(began); waited >= time.Second {
		k.t.Errorf("the requests have waited for %v", waited)
	}
}

func TestLetters_ParkedOnesAreCounted(t *testing.T) {
	t.Parallel()
	for name, begin := range shortages {
		t.Run(name, func(t *testing.T) {
			fs := disk.NewMemoryFS()
			fs.Limit(roomyDisk)
			timed(t, Options{FS: fs, SegmentSize: 1 << 20}, func(t *testing.T, b *Broker, k *client) {
				const n = 20
				k.guest().durable(1, "source", fields("x-dead-letter-exchange", "amq.fanout", "x-message-ttl", 600_000))
				for _, target := range []string{"work", "audit"} { // a quota lets a single copy pass
					k.durable(1, target, nil)
					call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: target, Exchange: "amq.fanout"})
				}
				// A second queue keeps the messages on the disk. Otherwise each dead letter that leaves could make room for the next.
				k.durable(1, "kept", nil)
				for _, name := range []string{"source", "kept"} {
					call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.direct", RoutingKey: "both"})
				}
				for range n {
					k.publish(1, "amq.direct", "both", persistent, string(make([]byte, 200<<10)))
				}
				sourceDepth(k)
				end := begin(t, b, fs)
				elapse(10 * time.Minute)
				parked := b.DeadLettersWaiting()
				if parked == 0 {
					t.Fatal("no dead letter is parked")
				}
				wantCountedAtOnce(k, parked)
				end()
				elapse(time.Minute)
				wantArrived(t, b, n)
				call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "source", IfEmpty: true})
			})
		})
	}
}

func TestLetters_BehindTooManyParkedOnesAreCounted(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "source", append(fields("x-message-ttl", 1000), lettersToWork...))
		k.durable(1, "work", nil)
		b.queue("/", "work").keptEmpty.Store(true)
		step := bytes.Repeat(publishing(1, "", "source", false, nil, ""), queue.StepEntries())
		const steps = 65
		for range steps {
			k.write(step)
		}
		sourceDepth(k)
		elapse(2 * time.Second)
		wantCountedAtOnce(k, steps*queue.StepEntries())
	})
}

func TestLetters_ParkedOnesAreCountedThroughAnotherNode(t *testing.T) {
	t.Parallel()
	nodes := filledQueue(t, 100, nil)
	b, k := nodes[0], dial(t, nodes[2]).guest()
	declareOn(t, b, "work")
	resume := holdLetters(b.queue("/", "q"))
	put(t, b, policyOf("q", true, map[string]any{"ha-mode": "all", "max-length": int64(0)}))
	work := b.queue("/", "work")
	work.mu.Lock()
	work.deleting = toPublish // setting only keptEmpty would not do, because the queue's mirrors are still joining, which resets that flag
	work.updateBarrier()
	work.mu.Unlock()
	resume()
	if n := call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true}).MessageCount; n != 100 {
		t.Errorf("a declare counts %d of 100 dead letters", n)
	}
}
