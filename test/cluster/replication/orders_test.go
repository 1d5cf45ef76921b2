package replication

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Alongside the plain load, customers place orders and repeat every publish that is not confirmed. Each
// customer is a group, and has one publish open at a time. Consumers return some orders, which are retried.
//
//   - No order is in its queue twice. Each repeat has another body, so a consumer would notice.
//   - An order is delivered only when the customer's earlier ones are acknowledged or rolled back.
//   - No order is delivered before it is due or committed, or when its rollback is confirmed.
//   - Every confirmed order that is not rolled back is delivered.
const (
	ordered  = "ha.ordered"      // deduplicates
	prepared = "quorum.prepared" // its orders are prepared or cancellable
)

// order is what the clients know of one order.
type order struct {
	due       int64 // Unix milliseconds; 0 if it has no delay
	attempt   int32 // the publish that was delivered; 0 if none yet
	fresh     bool  // delivered without the redelivered flag
	undecided bool  // prepared, and no commit has been sent
	cancelled bool  // a rollback is confirmed
	acked     bool
}

func (o *order) open() bool { return !o.acked && !o.cancelled }

// customer places one order after the other. Its fields are guarded by shop.mu.
type customer struct {
	name     string
	queue    string
	orders   []order
	header   string // that carries the key of the open publish; "" if none is open
	attempts int32
}

// shop is the customers and their ledger.
type shop struct {
	*load
	t testing.TB

	mu        sync.Mutex
	customers map[string]*customer
	open      map[string]int // guarded by mu; open orders by queue
	counts    map[string]int // guarded by mu; events by kind
}

// startShop declares the queues of the orders and starts their clients.
func (s *scenario) startShop(rate int) *shop {
	const both = `"x-cache-ttl":600000,"x-group-by":"customer","x-delayed-delivery":true,"x-delayed-retry-min":5`
	p := &shop{
		load: &load{nodes: s.load.nodes, backlog: 5000, rate: rate}, t: s.t,
		customers: map[string]*customer{}, open: map[string]int{}, counts: map[string]int{},
	}
	p.stopped, p.finish = context.WithCancel(s.t.Context())
	p.ended, p.end = context.WithCancel(s.t.Context())
	for i, q := range []struct{ name, arguments string }{
		{ordered, `"x-message-deduplication":true`},
		{prepared, `"x-prepared-messages":true,"x-queue-type":"quorum","x-delivery-limit":-1`},
	} {
		s.ask(http.MethodPut, "/api/queues/%2F/"+q.name,
			fmt.Sprintf(`{"durable":true,"node":%q,"arguments":{%s,%s}}`, s.Nodes[i].Name(), both, q.arguments))
		for n := range p.nodes {
			var own []*customer
			for k := range window {
				own = append(own, &customer{name: fmt.Sprintf("%d.%d.%d", i, n, k), queue: q.name})
			}
			p.mu.Lock()
			for _, c := range own {
				p.customers[c.name] = c
			}
			p.mu.Unlock()
			p.work.Go(func() { p.publisher(own) })
		}
		p.consumer(q.name, false, p.process)
		p.consumer(q.name, false, p.process)
	}
	return p
}

// awaitShopInSync waits until all replicas of the orders' queues are in sync.
func (s *scenario) awaitShopInSync() {
	s.t.Helper()
	s.awaitInSync(len(s.Nodes), ordered)
	s.awaitQuorumInSync(prepared)
}

// publisher publishes for some customers through random nodes, until the load has stopped and all their
// publishes are confirmed.
func (p *shop) publisher(customers []*customer) {
	for c := p.dial(p.ended); c != nil; c = p.dial(p.ended) {
		done := p.publish(c, customers)
		if _ = c.CloseDeadline(time.Now().Add(time.Second)); done {
			return
		}
	}
}

// publish is publisher for one connection. It returns false if that is lost.
func (p *shop) publish(c *amqp.Connection, customers []*customer) (done bool) {
	ch, err := c.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return false
	}
	answers := ch.NotifyPublish(make(chan amqp.Confirmation, len(customers)))
	open, idle := map[uint64]*customer{}, slices.Clone(customers)
	for tag := uint64(1); p.ended.Err() == nil; {
		for _, who := range idle {
			m, pause, some := p.next(who)
			if !some {
				continue
			}
			if tag%burst == 0 {
				time.Sleep(burst * pause)
			}
			if ch.Publish("", who.queue, false, false, m) != nil {
				return false
			}
			open[tag] = who
			tag++
		}
		if len(open) == 0 {
			return true
		}
		a, ok := receive(answers)
		if !ok {
			return false
		}
		idle = append(idle[:0], open[a.DeliveryTag])
		if delete(open, a.DeliveryTag); a.Ack {
			p.confirmed(idle[0])
		}
	}
	return false
}

// next returns a customer's open publish, or begins an order. pause is how long to wait before it.
func (p *shop) next(c *customer) (m amqp.Publishing, pause time.Duration, some bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.header == "x-rollback" && c.orders[len(c.orders)-1].attempt != 0 { // too late, so it is refused for ever
		c.header = ""
		p.counts["cancelled too late"]++
	}
	if c.header == "" {
		if p.stopped.Err() != nil {
			return m, 0, false
		}
		p.begin(c)
	}
	if c.attempts++; c.attempts > 1 && c.header != "x-rollback" {
		p.counts["repeated"]++
	}
	number := len(c.orders) - 1
	o, id := &c.orders[number], fmt.Sprint(c.name, "/", number)
	o.undecided = o.undecided && c.header != "x-commit"
	m = amqp.Publishing{Headers: amqp.Table{c.header: id, "customer": c.name}, Body: fmt.Append(nil, c.name, " ", number, c.attempts)}
	if m.DeliveryMode = uint8(1 + number%2); o.due != 0 {
		m.Headers["x-opt-delivery-time"] = o.due
	}
	if p.rate > 0 {
		pause = time.Second / time.Duration(p.rate)
	}
	if p.open[c.queue] > p.backlog || c.attempts > 2 {
		pause += time.Millisecond
	}
	return m, pause, true
}

// begin adds an order. The caller holds mu.
func (p *shop) begin(c *customer) {
	o := order{}
	switch c.header, c.attempts = "x-deduplication-header", 0; {
	case c.queue == prepared && chance.IntN(8) == 0:
		c.header, o.due = "x-cancellable", time.Now().UnixMilli()+chance.Int64N(500)
	case c.queue == prepared:
		c.header, o.undecided = "x-prepare", true
	}
	if o.due == 0 && chance.IntN(8) == 0 {
		o.due = time.Now().UnixMilli() + chance.Int64N(200)
	}
	c.orders = append(c.orders, o)
	p.open[c.queue]++
}

// confirmed ends a customer's open publish, and chooses the decision that follows it.
func (p *shop) confirmed(c *customer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o, was := &c.orders[len(c.orders)-1], c.header
	p.counts[was]++
	switch c.header, c.attempts = "", 0; {
	case was == "x-prepare" && chance.IntN(4) > 0:
		c.header = "x-commit"
	case was == "x-prepare" || was == "x-cancellable":
		c.header = "x-rollback"
	case was == "x-rollback" && o.attempt != 0:
		p.fault("rolled back after its delivery", c.name, len(c.orders)-1)
	case was == "x-rollback":
		o.cancelled = true
		p.open[c.queue]--
	}
}

// process checks a delivery, and acknowledges or returns it.
func (p *shop) process(_ *amqp.Channel, d amqp.Delivery) error {
	if chance.IntN(50) == 0 {
		p.check(&d, false)
		return d.Nack(false, true)
	}
	p.check(&d, true)
	return d.Ack(false)
}

func (p *shop) check(d *amqp.Delivery, ack bool) {
	name, number, attempt := "", 0, int32(0)
	_, _ = fmt.Sscan(string(d.Body), &name, &number, &attempt)
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.customers[name]
	if c == nil || number >= len(c.orders) || d.Headers["x-commit"] != nil || d.Headers["x-rollback"] != nil {
		p.fault("invented", name, number)
		return
	}
	o, before := &c.orders[number], number-1
	for before >= 0 && c.orders[before].cancelled {
		before--
	}
	switch {
	case o.attempt != 0 && o.attempt != attempt:
		p.fault("in the queue twice", name, number)
	case o.cancelled:
		p.fault("delivered after its rollback", name, number)
	case o.undecided:
		p.fault("delivered without a commit", name, number)
	case time.Now().UnixMilli() < o.due:
		p.fault("early", name, number)
	case before >= 0 && !c.orders[before].acked:
		p.fault("out of order", name, number)
	case o.fresh && !d.Redelivered:
		p.fault("twice without the redelivered flag", name, number)
	}
	if ack && o.open() {
		p.open[c.queue]--
		p.counts["acknowledged"]++
	}
	o.attempt, o.fresh, o.acked = attempt, o.fresh || !d.Redelivered, o.acked || ack
}

// fault counts a violation, and reports the first five of each kind. The caller holds mu.
func (p *shop) fault(kind, customer string, number int) {
	if p.counts[kind]++; p.counts[kind] <= 5 {
		p.t.Errorf("order %d of customer %s: %s", number, customer, kind)
	}
}

// count returns the number of orders that are acknowledged, and of those that are open.
func (p *shop) count() (acked, open int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts["acknowledged"], p.open[ordered] + p.open[prepared]
}

// close lets the customers finish, waits for their orders, and reports those that do not come.
func (p *shop) close() {
	p.finish()
	_, least := p.count()
	for began := time.Now(); least > 0 && time.Since(began) < timeout; time.Sleep(50 * time.Millisecond) {
		if _, open := p.count(); open < least {
			least, began = open, time.Now()
		}
	}
	if least > 0 { // to tell lost orders from stuck ones
		const columns = "node,messages_ready,messages_unacknowledged,messages_delayed,messages_prepared,consumer_details"
		for _, q := range []string{ordered, prepared} {
			text, err := request(p.t, p.nodes[0], http.MethodGet, "/api/queues/%2F/"+q+"?columns="+columns, "", 10*time.Second)
			p.t.Logf("%s: %s %v", q, text, err)
		}
	}
	p.end()
	p.work.Wait()
	p.readers.Wait()
	for name, c := range p.customers {
		if i := slices.IndexFunc(c.orders, func(o order) bool { return o.open() }); i >= 0 {
			p.fault(fmt.Sprintf("lost in %s, with %q open", c.queue, c.header), name, i)
		}
	}
	var counts []string
	for _, kind := range slices.Sorted(maps.Keys(p.counts)) {
		counts = append(counts, fmt.Sprint(p.counts[kind], " ", kind))
	}
	p.t.Log("orders:", strings.Join(counts, ", "))
}
