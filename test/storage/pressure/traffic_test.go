package pressure

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
	"amqpd/test/internal/native"
)

// lifetime says how long the messages of a flow stay.
type lifetime int

const (
	atOnce  lifetime = iota // a consumer takes them
	expires                 // by a TTL or by retention
	purged                  // at the end of the traffic
	stays                   // until the ledger is checked
	waits                   // for a month, so they can only be counted
)

// kind is a way to store messages.
type kind struct {
	name      string
	arguments amqp.Table
	headers   amqp.Table
	transient bool
	amqp10    bool // published over AMQP 1.0, so the headers are stored twice
	fanOut    bool // to a second durable queue and a non-durable one
	lifetimes []lifetime
}

const streamBytes = 6_000_000

var (
	anyLifetime = []lifetime{atOnce, purged, stays}
	delaying    = amqp.Table{"x-delayed-delivery": true}
	kinds       = []kind{
		{name: "classic", lifetimes: anyLifetime},
		{name: "transient", transient: true, lifetimes: anyLifetime},
		{name: "fan-out", fanOut: true, lifetimes: anyLifetime},
		{name: "priority", arguments: amqp.Table{"x-max-priority": 5}, lifetimes: anyLifetime},
		{name: "quorum", arguments: amqp.Table{"x-queue-type": "quorum"}, lifetimes: anyLifetime},
		{name: "headers", headers: amqp.Table{"trace": strings.Repeat("t", 2000)}, lifetimes: anyLifetime},
		{name: "amqp10", amqp10: true, headers: amqp.Table{"trace": strings.Repeat("t", 500)}, lifetimes: anyLifetime},
		{name: "ttl", arguments: amqp.Table{"x-message-ttl": 300}, lifetimes: []lifetime{expires}},
		{name: "dead-letter", arguments: amqp.Table{"x-queue-type": "quorum", "x-message-ttl": 300, "x-dead-letter-exchange": "ttl-1"}, lifetimes: []lifetime{expires}},
		{name: "delayed", arguments: delaying, headers: amqp.Table{"x-delay": 300}, lifetimes: []lifetime{atOnce}},
		{name: "reminder", arguments: delaying, headers: amqp.Table{"x-delay": int64(30 * 24 * 3600_000)}, lifetimes: []lifetime{waits}},
		{name: "stream", arguments: amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": streamBytes}, lifetimes: []lifetime{expires}},
	}
)

// flow is a series of similar messages, and their ledger.
type flow struct {
	kind
	exchange string
	queues   []string
	lifetime lifetime

	mu        sync.Mutex
	confirmed map[uint64]int  // size by message number
	received  map[string]bool // by queue and number
}

func newFlow(t *testing.T, ch *amqp.Channel, k kind, l lifetime) *flow {
	name := fmt.Sprintf("%s-%d", k.name, l)
	f := &flow{kind: k, exchange: name, queues: []string{name}, lifetime: l, confirmed: map[uint64]int{}, received: map[string]bool{}}
	if k.fanOut {
		f.queues = append(f.queues, name+"-second", name+"-temporary")
	}
	must.OK(t, ch.ExchangeDeclare(name, "fanout", true, false, false, false, nil))
	for i, q := range f.queues {
		_, err := ch.QueueDeclare(q, i < 2, false, false, false, k.arguments)
		must.OK(t, err)
		must.OK(t, ch.QueueBind(q, "", name, false, nil))
	}
	return f
}

const smallest, largest = 100, 5_000_000

// noise supplies the bodies, so that one with another's bytes is noticed.
var noise = func() []byte {
	b := make([]byte, largest+1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

// planned is a message to publish.
type planned struct {
	flow   *flow
	number uint64
	size   int
}

// plan returns messages for f of about total bytes. Their sizes vary by a factor of four, up to top.
func (f *flow) plan(r *rand.Rand, total, top int) (list []planned) {
	for total > 0 && len(list) < 200 {
		size := max(top/4+r.IntN(top*3/4+1), smallest)
		list, total = append(list, planned{f, r.Uint64(), size}), total-size
	}
	return list
}

// between returns a size whose logarithm is uniform.
func between(r *rand.Rand, low, high int) int {
	return int(float64(low) * math.Pow(float64(high)/float64(low), r.Float64()))
}

// publish sends m and waits for its confirm. addr is that of the channel's node.
func (m planned) publish(ch *amqp.Channel, addr string) error {
	f := m.flow
	p := amqp.Publishing{
		DeliveryMode: amqp.Persistent, Headers: f.headers, Priority: uint8(m.number % 6),
		MessageId: fmt.Sprint(m.number, m.size), Body: noise[m.number%1000:][:m.size],
	}
	if f.transient {
		p.DeliveryMode = amqp.Transient
	}
	confirmed, err := f.send(ch, addr, p)
	if err != nil {
		return err
	}
	if !confirmed {
		return fmt.Errorf("a message for %s was not confirmed", f.exchange)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.confirmed[m.number] = m.size
	return nil
}

func (f *flow) send(ch *amqp.Channel, addr string, p amqp.Publishing) (confirmed bool, err error) {
	if f.amqp10 {
		outcome, err := native.Send(addr, "/exchanges/"+f.exchange, slices.Concat(native.Section(amqp10.SectionProperties, amqp10.List{p.MessageId}),
			native.Section(amqp10.SectionApplication, amqp10.Map{"trace", p.Headers["trace"]}), native.Section(amqp10.SectionData, p.Body)))
		return outcome == frame.KindAccepted, err
	}
	confirm, err := ch.PublishWithDeferredConfirm(f.exchange, "", false, false, p)
	return err == nil && confirm.Wait(), err
}

// consume acknowledges f's messages in the background, and records those that are intact.
func (f *flow) consume(t *testing.T, ch *amqp.Channel) {
	must.OK(t, ch.Qos(20, 0, false))
	for _, q := range f.queues {
		deliveries, err := ch.Consume(q, "", false, false, false, false, nil)
		must.OK(t, err)
		go func() {
			for d := range deliveries {
				var number uint64
				var size int
				_, _ = fmt.Sscan(d.MessageId, &number, &size)
				f.mu.Lock()
				f.received[fmt.Sprint(q, " ", number)] = bytes.Equal(d.Body, noise[number%1000:][:size])
				f.mu.Unlock()
				_ = d.Ack(false)
			}
		}()
	}
}

// missing reports a confirmed message that has not been received.
func (f *flow) missing() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for number := range f.confirmed {
		for _, q := range f.queues {
			if !f.received[fmt.Sprint(q, " ", number)] {
				return fmt.Errorf("message %d of %s is missing or damaged", number, q)
			}
		}
	}
	return nil
}

// live returns the bytes that the node has to keep for f after the traffic.
func (f *flow) live() (sum int64) {
	if f.name == "stream" {
		return streamBytes
	}
	if f.lifetime < stays {
		return 0
	}
	trace, _ := f.headers["trace"].(string)
	if f.amqp10 {
		trace += trace
	}
	for _, size := range f.confirmed {
		sum += int64(size + len(trace))
	}
	return sum
}
