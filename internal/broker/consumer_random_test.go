package broker

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/message"
	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// TestEndings ends connections, channels, consumers and the node in every way while they hold
// messages. After each step it compares deliveries and queue contents with a model. No message is
// lost, messages that were released together return in their old order, a delivery count rises once
// per failed holder, and only messages that reached a client are flagged as redelivered.
func TestEndings(t *testing.T) {
	t.Parallel()
	for seed := range uint64(scaled(20, 3000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &endings{t: t, rnd: rand.New(rand.NewPCG(seed, 9)), disk: disk.NewMemoryFS()}
				w.start()
				for range 50 {
					w.step()
				}
				w.end()
			})
		})
	}
}

// endings holds a node, its clients and the model of its queues.
type endings struct {
	t       *testing.T
	rnd     *rand.Rand
	disk    disk.FS
	b       *Broker
	queues  []*queueModel
	workers []*subscriber
	names   int
	looks   int      // checks so far
	done    []string // the steps so far
}

// queueModel is the expected state of one queue.
type queueModel struct {
	name        string
	quorum, sac bool
	levels      int
	next        int             // body of the next message
	ready       []*messageModel // in delivery order
	readers     []*reader       // oldest first, without cancelled ones
}

// messageModel is the expected state of one message.
type messageModel struct {
	body   string
	level  uint8
	seq    uint64
	look   int  // in a quorum queue: the check that saw its latest delivery
	failed int  // number of holders that ended without settling it
	unsure bool // the store may have recorded it as delivered
}

// reader is the model of a consumer.
type reader struct {
	tag      string
	s        *queueModel
	ch       uint16
	prefetch int
	held     []*messageModel
	tags     []uint64
}

// subscriber is a client connection that reads continuously and answers closes.
type subscriber struct {
	*client
	conn     *conn // the node's side
	channels []uint16
	readers  []*reader // including cancelled ones, while their channel is open

	mu     sync.Mutex
	got    []delivery // since the last check
	closed []uint16   // channels that the broker closed since the last check
}

func (w *endings) start() {
	w.b = open(w.t, Options{DataDir: "data", FS: w.disk, SegmentSize: 64 << 10, ConsumerTimeout: 5 * time.Minute})
	time.Sleep(time.Second) // keeps checks from coinciding with the consumer timeout's ticks
	if w.queues != nil {
		return
	}
	quorum := amqp.Field{Key: "x-queue-type", Value: amqp.LongStr("quorum")}
	single := amqp.Field{Key: "x-single-active-consumer", Value: amqp.Bool(true)}
	k := w.connect()
	for i, args := range []amqp.Table{
		nil, {single}, {quorum}, {quorum, single}, {{Key: "x-max-priority", Value: amqp.Int32(3)}},
	} {
		s := &queueModel{name: fmt.Sprint("q", i), quorum: i == 2 || i == 3, sac: i == 1 || i == 3, levels: 1}
		if i == 4 {
			s.levels = 4
		}
		w.queues = append(w.queues, s)
		k.send(1, &amqp.QueueDeclare{Queue: s.name, Durable: true, Arguments: args})
	}
	synctest.Wait() // the first step may publish over another connection
}

// end closes all clients.
func (w *endings) end() {
	w.restart()
	w.look(true)
	stop(w.t, w.b)
}

// connect opens a connection with a channel.
func (w *endings) connect() *subscriber {
	others := w.b.connections()
	k := &subscriber{client: pipe(w.t, w.b), channels: []uint16{1}}
	for _, c := range w.b.connections() {
		if !slices.Contains(others, c) {
			k.conn = c
		}
	}
	k.timeout = 0
	k.guest()
	w.workers = append(w.workers, k)
	go k.listen()
	return k
}

// listen records what arrives until the connection ends.
func (k *subscriber) listen() {
	for {
		f, ok := k.frameOrEnd()
		if !ok {
			return
		}
		if f.Type != amqp.FrameMethod {
			continue
		}
		switch id, args := amqp.SplitMethod(f.Payload); id {
		case amqp.MethodBasicDeliver:
			var d delivery
			if err := d.Parse(args); err != nil {
				k.t.Error(err)
			}
			d.header, d.body = k.content()
			k.mu.Lock()
			k.got = append(k.got, d)
			k.mu.Unlock()
		case amqp.MethodChannelClose:
			k.mu.Lock()
			k.closed = append(k.closed, f.Channel)
			k.mu.Unlock()
			go func() { _, _ = k.nc.Write(amqp.ChannelCloseOk{}.Append(nil, f.Channel)) }()
		case amqp.MethodConnectionClose:
			go func() { _, _ = k.nc.Write(amqp.ConnectionCloseOk{}.Append(nil, 0)) }()
		}
	}
}

// step runs one random action, waits for its effects, and checks the model.
func (w *endings) step() {
	steps := []struct {
		name  string
		often int
		do    func() (strict bool)
	}{
		{"publish", 7, w.publish},
		{"consume", 8, w.consume},
		{"acknowledge", 5, w.acknowledge},
		{"cancel", 2, w.cancel},
		{"channel.close", 2, func() bool {
			return w.endChannel(func(k *subscriber, ch uint16) { k.send(ch, &amqp.ChannelClose{ReplyCode: 200}) })
		}},
		{"channel error", 1, func() bool {
			return w.endChannel(func(k *subscriber, ch uint16) { k.send(ch, &amqp.BasicAck{DeliveryTag: 1 << 40}) })
		}},
		{"connection.close", 2, func() bool {
			return w.endConnection(func(k *subscriber) { k.send(0, &amqp.ConnectionClose{ReplyCode: 200}) })
		}},
		{"connection error", 1, func() bool {
			return w.endConnection(func(k *subscriber) { k.send(k.channels[0], &amqp.ChannelOpen{}) })
		}},
		{"socket closed", 2, func() bool { return w.endConnection(func(k *subscriber) { _ = k.nc.Close() }) }},
		{"closed for management", 1, func() bool {
			return w.endConnection(func(k *subscriber) { forceClose([]*conn{k.conn}, amqp.ConnectionForced("test")) })
		}},
		{"user's connections closed", 1, w.closeAll},
		{"consumer timeout", 1, w.timeOut},
		{"restart", 1, w.restart},
	}
	n := 0
	for _, s := range steps {
		n += s.often
	}
	n = w.rnd.IntN(n)
	for _, s := range steps {
		if n -= s.often; n < 0 {
			w.done = append(w.done, s.name)
			w.look(s.do())
			return
		}
	}
}

// any returns a random connection, or a new one.
func (w *endings) any() *subscriber {
	if len(w.workers) == 0 || w.rnd.IntN(4) == 0 {
		return w.connect()
	}
	return w.workers[w.rnd.IntN(len(w.workers))]
}

func (w *endings) publish() bool {
	s, k := w.queues[w.rnd.IntN(len(w.queues))], w.any()
	var frames []byte
	for range 1 + w.rnd.IntN(30) {
		m := &messageModel{body: strconv.Itoa(s.next), level: uint8(w.rnd.IntN(s.levels))}
		s.next++
		s.ready = append(s.ready, m)
		frames = append(frames, publishing(k.channels[0], "", s.name, false, &amqp.PropertyList{DeliveryMode: 2, Priority: m.level}, m.body)...)
	}
	k.write(frames)
	return true
}

// consume starts consumers on a connection, possibly on several channels.
func (w *endings) consume() bool {
	k := w.any()
	for range 1 + w.rnd.IntN(4) {
		if w.rnd.IntN(3) == 0 {
			ch := slices.Max(k.channels) + 1
			k.channels = append(k.channels, ch)
			k.send(ch, &amqp.ChannelOpen{})
		}
		w.names++
		r := &reader{
			tag: fmt.Sprint("c", w.names), s: w.queues[w.rnd.IntN(len(w.queues))], prefetch: 1 + w.rnd.IntN(12),
			ch: k.channels[w.rnd.IntN(len(k.channels))],
		}
		k.readers, r.s.readers = append(k.readers, r), append(r.s.readers, r)
		k.send(r.ch, &amqp.BasicQos{PrefetchCount: uint16(r.prefetch)}, &amqp.BasicConsume{Queue: r.s.name, ConsumerTag: r.tag})
		w.look(true)
	}
	return true
}

func (w *endings) acknowledge() bool {
	k := w.any()
	for _, r := range k.readers {
		for i := len(r.held) - 1; i >= 0; i-- {
			if w.rnd.IntN(2) == 0 {
				k.send(r.ch, &amqp.BasicAck{DeliveryTag: r.tags[i]})
				r.held, r.tags = slices.Delete(r.held, i, i+1), slices.Delete(r.tags, i, i+1)
				w.look(true)
			}
		}
	}
	return true
}

func (w *endings) cancel() bool {
	if k := w.any(); len(k.readers) > 0 {
		r := k.readers[w.rnd.IntN(len(k.readers))]
		r.s.readers = slices.DeleteFunc(r.s.readers, func(x *reader) bool { return x == r })
		k.send(r.ch, &amqp.BasicCancel{ConsumerTag: r.tag})
	}
	return true
}

func (w *endings) endChannel(how func(*subscriber, uint16)) bool {
	k := w.any()
	ch := k.channels[w.rnd.IntN(len(k.channels))]
	how(k, ch)
	w.back(w.leave(k, ch))
	return true
}

func (w *endings) endConnection(how func(*subscriber)) bool {
	k := w.any()
	how(k)
	w.back(w.leave(k, k.channels...))
	return true
}

// closeAll closes all connections for one reason. Each requeues its messages separately.
func (w *endings) closeAll() bool {
	w.b.CloseConnectionsOf("guest", "test")
	w.back(w.everybody())
	return false
}

// restart restarts the node, which requeues all held messages together.
func (w *endings) restart() bool {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	if err := w.b.Stop(ctx); err != nil {
		w.t.Fatal(err)
	}
	w.back(w.everybody())
	for _, s := range w.queues {
		for _, m := range s.ready {
			m.unsure = s.levels > 1 // the store records one delivery mark for all priorities
		}
	}
	w.start()
	return true
}

// timeOut advances the clock and removes the channels that the consumer timeout closes.
func (w *endings) timeOut() bool {
	for range 7 {
		time.Sleep(time.Minute)
		synctest.Wait()
		var left []*reader
		for _, k := range slices.Clone(w.workers) {
			k.mu.Lock()
			left = append(left, w.leave(k, k.closed...)...)
			k.mu.Unlock()
		}
		w.back(left)
		w.look(false)
	}
	return false
}

// leave removes channels of a connection from the model and returns their consumers.
func (w *endings) leave(k *subscriber, chs ...uint16) (left []*reader) {
	chs = slices.Clone(chs)
	k.channels = slices.DeleteFunc(k.channels, func(ch uint16) bool { return slices.Contains(chs, ch) })
	k.readers = slices.DeleteFunc(k.readers, func(r *reader) bool {
		if !slices.Contains(chs, r.ch) {
			return false
		}
		r.s.readers = slices.DeleteFunc(r.s.readers, func(x *reader) bool { return x == r })
		left = append(left, r)
		return true
	})
	if len(k.channels) == 0 {
		w.workers = slices.DeleteFunc(w.workers, func(x *subscriber) bool { return x == k })
	}
	return left
}

func (w *endings) everybody() (left []*reader) {
	for _, k := range slices.Clone(w.workers) {
		left = append(left, w.leave(k, k.channels...)...)
	}
	return left
}

// back requeues, in the model, the messages of consumers that ended together.
func (w *endings) back(left []*reader) {
	order := func(a, b *messageModel) int {
		return cmp.Or(a.look-b.look, cmp.Compare(b.level, a.level), cmp.Compare(a.seq, b.seq))
	}
	for _, s := range w.queues {
		var held []*messageModel
		for _, r := range left {
			if r.s == s {
				held = append(held, r.held...)
			}
		}
		slices.SortFunc(held, order)
		for _, m := range held {
			m.failed++
		}
		if !s.quorum {
			s.ready = append(s.ready, held...)
			slices.SortFunc(s.ready, order)
			continue
		}
		i := slices.IndexFunc(s.ready, func(m *messageModel) bool { return m.level == 0 })
		if i < 0 {
			i = len(s.ready)
		}
		s.ready = slices.Insert(s.ready, i, held...) // after messages that were requeued earlier
	}
}

// look waits until the node is idle and compares it with the model. Messages of consumers that ended
// separately may have been requeued in any order.
func (w *endings) look(strict bool) {
	synctest.Wait()
	w.looks++
	for _, s := range w.queues {
		before := slices.Clone(s.ready)
		var got []*messageModel
		for _, k := range w.workers {
			got = append(got, w.received(k, s, before)...)
		}
		if strict {
			for _, m := range got {
				if slices.Index(before, m) >= len(got) {
					w.fail("%s: %s was delivered and is not among the first %d", s.name, m.body, len(got))
				}
			}
		}
		w.compare(s, strict)
	}
	for _, k := range w.workers {
		k.mu.Lock()
		if len(k.got) > 0 {
			w.fail("%s was delivered to nobody", k.got[0].ConsumerTag)
		}
		k.closed = nil
		k.mu.Unlock()
	}
}

// received assigns a queue's deliveries to its consumers in the model.
func (w *endings) received(k *subscriber, s *queueModel, order []*messageModel) (got []*messageModel) {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := map[*reader]int{}
	k.got = slices.DeleteFunc(k.got, func(d delivery) bool {
		i := slices.IndexFunc(k.readers, func(r *reader) bool { return r.tag == d.ConsumerTag })
		if i < 0 || k.readers[i].s != s {
			return false
		}
		r := k.readers[i]
		at := slices.IndexFunc(s.ready, func(m *messageModel) bool { return m.body == d.body })
		if at < 0 {
			w.fail("%s: %s was delivered and is not ready", s.name, d.body)
		}
		m := s.ready[at]
		s.ready = slices.Delete(s.ready, at, at+1)
		count, _ := d.properties(w.t).Headers.Get("x-delivery-count")
		n, _ := count.Int()
		if d.Redelivered != (m.failed > 0) && !m.unsure || s.quorum && int(n) != m.failed {
			w.fail("%s: %s failed %d times, marked %t, count %d", s.name, m.body, m.failed, d.Redelivered, n)
		}
		place := slices.Index(order, m)
		if before, some := last[r]; some && place < before && s.levels == 1 {
			w.fail("%s: %s got %s too late", s.name, r.tag, m.body)
		}
		last[r] = place
		if s.quorum {
			m.look = w.looks
		}
		r.held, r.tags = append(r.held, m), append(r.tags, d.DeliveryTag)
		got = append(got, m)
		return true
	})
	return got
}

// compare checks a queue's contents against the model, and adopts its sequence numbers.
func (w *endings) compare(s *queueModel, strict bool) {
	if s.levels > 1 {
		slices.SortStableFunc(s.ready, func(a, b *messageModel) int { return cmp.Compare(b.level, a.level) })
	}
	held := map[string]*messageModel{}
	for _, k := range w.workers {
		for _, r := range k.readers {
			for _, m := range r.held {
				if r.s == s {
					held[m.body] = m
				}
			}
		}
	}
	for i, r := range s.readers {
		if (i == 0 || !s.sac) && len(r.held) < r.prefetch && len(s.ready) > 0 {
			w.fail("%s: %d are ready and %s has room", s.name, len(s.ready), r.tag)
		}
	}
	q := w.b.queue("/", s.name)
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.core.Verify(); err != nil {
		w.fail("%v", err)
	}
	var ready []*messageModel
	for e := range q.core.Peek() {
		body := w.bodyOf(e)
		i := slices.IndexFunc(s.ready, func(m *messageModel) bool { return m.body == body })
		if i < 0 {
			w.fail("%s: %s is ready and should not be", s.name, body)
		}
		m := s.ready[i]
		marked := e.Flags&store.FlagRedelivered != 0
		if marked != (m.failed > 0) && !m.unsure || s.quorum && int(e.Deliveries) != m.failed {
			w.fail("%s: %s failed %d times, marked %t, count %d", s.name, body, m.failed, marked, e.Deliveries)
		}
		m.seq, m.level = e.Seq, e.Priority
		ready = append(ready, m)
	}
	if len(ready) != len(s.ready) || strict && !slices.Equal(ready, s.ready) {
		w.fail("%s: ready are %s, want %s", s.name, bodies(ready), bodies(s.ready))
	}
	s.ready = ready
	n := 0
	for e, waits := range q.core.Browse(0) {
		if waits {
			continue
		}
		m := held[w.bodyOf(e)]
		if m == nil {
			w.fail("%s: %s is with nobody", s.name, w.bodyOf(e))
		}
		m.seq, m.level = e.Seq, e.Priority
		n++
	}
	if n != len(held) {
		w.fail("%s: %d are with consumers, want %d", s.name, n, len(held))
	}
}

func (w *endings) bodyOf(e store.Entry) string {
	r := w.b.store.NewReader()
	defer r.Done()
	payload, err := r.Read(e.Pos)
	if err != nil {
		w.t.Fatal(err)
	}
	_, _, body := message.Split(payload)
	return string(body)
}

func bodies(ms []*messageModel) (list []string) {
	for _, m := range ms {
		list = append(list, m.body)
	}
	return list
}

func (w *endings) fail(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("after %q: %s", w.done, fmt.Sprintf(format, args...))
}
