package bench

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient/client10"
)

// writeSize is the size, in bytes, beyond which a write takes no further message.
const writeSize = 64 << 10

// producer publishes over one connection. One goroutine writes, and another reads the confirms.
type producer struct {
	*conn
	run    *run
	frames []byte // encoded messages, which are sent again and again
	ends   []int  // the offset in frames of each message's end
	stamps []int  // likewise of its body

	sent atomic.Int64
	// dueAt has the stamps of the unconfirmed messages, by their number modulo the window, and 0 for confirmed ones.
	dueAt     []atomic.Int64
	settled   atomic.Int64 // all messages below this number are confirmed or refused
	confirmed atomic.Int64
	refused   atomic.Int64
	room      chan struct{} // capacity 1; signalled when settled grows

	// These are for AMQP 1.0.
	link *client10.Link
	read chan struct{} // capacity 1; signalled when credit may have come, and closed after the last read
}

// newProducer prepares producer n of a run.
func newProducer(r *run, c *conn, n int) (*producer, error) {
	p := &producer{conn: c, run: r, dueAt: make([]atomic.Int64, r.Confirm), room: make(chan struct{}, 1), read: make(chan struct{}, 1)}
	body, properties := make([]byte, r.Size), amqp.PropertyList{DeliveryMode: 1}
	_, _ = rand.NewChaCha8([32]byte{}).Read(body) // zeros would favour a disk or link that compresses
	if r.Persistent {
		properties.DeliveryMode = 2
	}
	if r.Pattern == patternRPC {
		properties.ReplyTo = replyQueue
	}
	header := amqp.AppendHeaderPayload(nil, uint64(r.Size), &properties)
	keys := share(n, r.Producers, r.keyCount())
	if c.session != nil {
		return p, p.prepare10(keys, body)
	}
	for i := 0; p.needsMessage(i, keys); i++ {
		p.frames = amqp.BasicPublish{Exchange: r.exchange(), RoutingKey: r.key(keys[i%len(keys)])}.Append(p.frames, channel)
		p.frames = amqp.AppendHeaderFrame(p.frames, channel, header)
		p.stamps = append(p.stamps, len(p.frames)+amqp.FrameOverhead-1)
		p.frames = amqp.AppendBodyFrames(p.frames, channel, body, c.frameMax)
		if r.Pattern == patternTx {
			p.frames = amqp.TxCommit{}.Append(p.frames, channel)
		}
		p.ends = append(p.ends, len(p.frames))
	}
	return p, p.askForAnswers()
}

// needsMessage reports whether n prepared messages are too few for a write, or for whole rounds of the keys.
func (p *producer) needsMessage(n int, keys []int) bool {
	return n%len(keys) != 0 || n < p.run.Batch && len(p.frames) < writeSize
}

// publish publishes until ctx ends. offset shifts the schedule of a paced producer, so that several take turns.
func (p *producer) publish(ctx context.Context, offset time.Duration) error {
	r := p.run
	due := func(n int64) time.Duration {
		return offset + time.Duration(float64(n)*float64(time.Second)/float64(r.Rate))
	}
	var sent int64
	var awake time.Duration // when the last sleep ended
	for ctx.Err() == nil {
		most := int64(r.Batch)
		if r.Confirm > 0 {
			most = min(most, int64(r.Confirm)-(sent-p.settled.Load()))
		}
		now := time.Since(r.began)
		if most == 0 {
			wait(ctx, p.room)
			continue
		} else if r.backlogged() {
			wait(ctx, time.After(time.Millisecond))
			continue
		} else if r.Rate > 0 && due(sent) > now {
			wait(ctx, time.After(due(sent)-now))
			awake = time.Since(r.began)
			continue
		}
		first, start := int(sent%int64(len(p.ends))), 0
		if first > 0 {
			start = p.ends[first-1]
		}
		end := start
		for i := first; i < len(p.ends) && int64(i-first) < most && end-start < writeSize; i++ {
			stamp := now
			if r.Rate > 0 {
				if stamp = max(due(sent), awake); stamp > now {
					break
				}
			}
			binary.BigEndian.PutUint64(p.frames[p.stamps[i]:], uint64(stamp))
			if r.Confirm > 0 {
				p.dueAt[sent%int64(r.Confirm)].Store(int64(max(stamp, 1)))
			}
			end, sent = p.ends[i], sent+1
		}
		p.sent.Store(sent)
		var err error
		switch {
		case p.session != nil:
			err = p.write10(first, start, end)
		case r.Pattern == patternConnect:
			err = p.publishApart(ctx, p.frames[start:end])
		default:
			_, err = p.nc.Write(p.frames[start:end])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// backlogged reports whether the consumers are Scenario.Backlog messages behind.
func (r *run) backlogged() bool {
	if r.Backlog == 0 || r.Consumers == 0 {
		return false
	}
	var behind int64
	for _, p := range r.producers {
		behind += p.published()
	}
	for _, c := range r.consumers {
		behind -= c.delivered.Load()
	}
	return behind >= int64(r.Backlog)
}

func wait[T any](ctx context.Context, event <-chan T) {
	select {
	case <-event:
	case <-ctx.Done():
	}
}

// readConfirms reads until the connection ends. Confirms may come in any order.
func (p *producer) readConfirms() error {
	latency := recorder{to: &p.run.confirmLatency}
	defer latency.flush()
	if p.session != nil {
		return p.readOutcomes(&latency)
	}
	for {
		_, id, args, err := p.next()
		if p.blocked {
			p.run.blocked.Store(true)
		}
		if err != nil {
			return err
		}
		if id == amqp.MethodTxCommitOk || id == amqp.MethodBasicDeliver {
			p.settle(&latency, p.readAt, 0, p.sent.Load(), true)
		}
		if id != amqp.MethodBasicAck && id != amqp.MethodBasicNack || len(args) < 9 {
			continue
		}
		end := int64(binary.BigEndian.Uint64(args)) // tags count from 1
		from := end - 1
		if multiple := args[8]&1 != 0; multiple {
			from = 0
		}
		p.settle(&latency, p.readAt, from, end, id == amqp.MethodBasicAck)
	}
}

// settle records the broker's answer to the messages numbered from to end-1.
func (p *producer) settle(latency *recorder, arrived time.Time, from, end int64, taken bool) {
	window, low, sent, count := int64(len(p.dueAt)), p.settled.Load(), p.sent.Load(), int64(0)
	if window == 0 {
		return
	}
	for n := max(from, low); n < min(end, sent); n++ {
		if stamp := time.Duration(p.dueAt[n%window].Swap(0)); stamp != 0 {
			count++
			p.run.record(latency, stamp, arrived)
		}
	}
	for low < sent && p.dueAt[low%window].Load() == 0 {
		low++
	}
	p.settled.Store(low)
	if taken {
		p.confirmed.Add(count)
	} else {
		p.refused.Add(count)
	}
	signal(p.room)
}

func signal(event chan<- struct{}) {
	select {
	case event <- struct{}{}:
	default:
	}
}

// published returns the number of confirmed messages or, without confirms, of those that were sent.
func (p *producer) published() int64 {
	if len(p.dueAt) > 0 {
		return p.confirmed.Load()
	}
	return p.sent.Load()
}
