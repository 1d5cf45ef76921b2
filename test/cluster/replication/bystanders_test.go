package replication

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// Bystanders are light clients that show whether a sick node holds up work that does not need it. Each
// stays on one node and repeats one round of work. Its stall is the time that a round takes, including
// any error, reconnect and retry. A failure names its sick nodes, and only the bystanders that avoid
// them count, from the start of the failure until the end of the repair.

// bystanderPause is the time between two rounds. It is not part of a stall.
const bystanderPause = 50 * time.Millisecond

// exposure says how much a bystander has to do with a sick node.
type exposure int

const (
	// unexposed: the client's node and all replicas of its queue are healthy.
	unexposed exposure = iota
	// sickMirror: the client's node and the queue's leader are healthy, and another replica is not.
	sickMirror
	// defining: the client's node is healthy, and it changes definitions, which all nodes must apply.
	defining
	exposures
)

// bystander is one such client.
type bystander struct {
	node     int
	queue    string // "" if it changes definitions
	replicas []int  // the nodes of the queue's replicas; the queue is declared on the first
	leader   int    // the queue's leader before the current failure

	mu      sync.Mutex
	began   time.Time     // guarded by mu: start of the current round
	rounds  int           // guarded by mu: completed rounds
	longest time.Duration // guarded by mu: longest round since the last call of take
	where   string        // guarded by mu: the slowest step of that round
	trouble error         // guarded by mu: latest error since then

	slowest     string // the slowest step of the current round; only run uses it
	slowestTook time.Duration
}

func (b *bystander) String() string {
	if b.queue == "" {
		return fmt.Sprintf("binding on n%d", b.node+1)
	}
	return fmt.Sprintf("%s through n%d", b.queue, b.node+1)
}

// startBystanders starts, on each node: a client of a queue without replicas for each node, one of a
// queue with two replicas, one of a queue with three, and one that binds and unbinds.
func (s *scenario) startBystanders() (stop func()) {
	s.t.Helper()
	for i := range 3 {
		next, last := (i+1)%3, (i+2)%3
		for home := range 3 {
			s.bystanders = append(s.bystanders, &bystander{node: i, queue: fmt.Sprintf("by.single.n%d.%d", home+1, i), replicas: []int{home}})
		}
		s.bystanders = append(s.bystanders, &bystander{node: i}, &bystander{node: i, queue: fmt.Sprint("by.triple.", i), replicas: []int{i, next, last}})
		if s.isRabbitMQ { // it cannot be told where to put two replicas
			continue
		}
		pair := &bystander{node: i, queue: fmt.Sprintf("by.pair.n%d.n%d", i+1, next+1), replicas: []int{i, next}}
		s.bystanders = append(s.bystanders, pair)
		s.ask(http.MethodPut, "/api/policies/%2F/"+pair.queue, fmt.Sprintf(`{"pattern":"^%s$","definition":{"ha-mode":"nodes","ha-params":[%q,%q]}}`,
			pair.queue, s.Nodes[i].Name(), s.Nodes[next].Name()))
	}
	if !s.isRabbitMQ {
		s.ask(http.MethodPut, "/api/policies/%2F/by.triple", `{"pattern":"^by.triple","definition":`+mirrorAll+`}`)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	for _, b := range s.bystanders {
		if b.queue != "" {
			s.declare(b.queue, b.replicas[0], len(b.replicas) > 1)
		}
		b.began = time.Now()
		at, _ := s.Nodes[b.node].Addresses()
		clients.Go(func() { b.run(ctx, at) })
	}
	return func() { cancel(); clients.Wait() }
}

// reviveQueues brings back, empty, the bystanders' queues whose only replica was on a lost disk of
// node i.
func (s *scenario) reviveQueues(i int) {
	s.t.Helper()
	for _, b := range s.bystanders {
		if slices.Equal(b.replicas, []int{i}) {
			s.ask(http.MethodPost, "/api/queues/%2F/"+b.queue+"/actions", fmt.Sprintf(`{"action":"force_lead","node":%q}`, s.Nodes[i].Name()))
		}
	}
}

// run works until ctx ends, and reconnects after an error.
func (b *bystander) run(ctx context.Context, address string) {
	for ; ctx.Err() == nil; time.Sleep(bystanderPause) {
		c, err := connect(address)
		if err == nil {
			hangUp := func() { _ = c.CloseDeadline(time.Now().Add(time.Second)) }
			stop := context.AfterFunc(ctx, hangUp)
			err = b.work(c)
			stop()
			hangUp()
		}
		b.mu.Lock()
		b.trouble = err
		b.mu.Unlock()
	}
}

// work repeats rounds on one connection until an error.
func (b *bystander) work(c *amqp.Connection) error {
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	round := func() error {
		key := strconv.Itoa(b.node)
		return errors.Join(ch.ExchangeBind("amq.fanout", key, "amq.direct", false, nil), ch.ExchangeUnbind("amq.fanout", key, "amq.direct", false, nil))
	}
	if b.queue != "" {
		deliveries, err := ch.Consume(b.queue, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		if err := ch.Confirm(false); err != nil {
			return err
		}
		answers := ch.NotifyPublish(make(chan amqp.Confirmation, 1))
		round = func() error { return b.useQueue(ch, answers, deliveries) }
	}
	for {
		if err := round(); err != nil {
			return err
		}
		b.mu.Lock()
		b.rounds++
		if took := time.Since(b.began); took > b.longest {
			b.longest, b.where = took, b.slowest
		}
		b.began, b.slowestTook = time.Now().Add(bystanderPause), 0
		b.mu.Unlock()
		time.Sleep(bystanderPause)
	}
}

// useQueue publishes a persistent message, waits for its confirm and its delivery, acknowledges it, and
// asks for the queue's length.
func (b *bystander) useQueue(ch *amqp.Channel, answers <-chan amqp.Confirmation, deliveries <-chan amqp.Delivery) error {
	last := time.Now()
	step := func(name string) {
		if took := time.Since(last); took > b.slowestTook {
			b.slowest, b.slowestTook = name, took
		}
		last = time.Now()
	}
	body := last.String()
	if err := ch.Publish("", b.queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)}); err != nil {
		return err
	}
	if a, ok := receive(answers); !ok || !a.Ack {
		return errors.New("a publish was not confirmed")
	}
	step("confirm")
	for arrived := false; !arrived; { // the messages of failed rounds may come first
		d, ok := receive(deliveries)
		if !ok {
			return errors.New("a message was not delivered")
		}
		if err := d.Ack(false); err != nil {
			return err
		}
		arrived = string(d.Body) == body
	}
	step("delivery")
	_, err := ch.QueueDeclarePassive(b.queue, true, false, false, false, nil)
	step("passive declare")
	return err
}

func (b *bystander) completed() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rounds
}

// stall is the longest round of a bystander.
type stall struct {
	took    time.Duration
	who     *bystander // nil if no bystander counted
	where   string
	trouble error
}

func (s stall) String() string {
	switch {
	case s.who == nil:
		return "no client"
	case s.trouble != nil:
		return fmt.Sprintf("%v (%v: %v)", s.took.Round(time.Millisecond), s.who, s.trouble)
	case s.where != "":
		return fmt.Sprintf("%v (%v: %s)", s.took.Round(time.Millisecond), s.who, s.where)
	}
	return fmt.Sprintf("%v (%v)", s.took.Round(time.Millisecond), s.who)
}

// take returns the longest round since the last call, which may be the current one.
func (b *bystander) take() stall {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := stall{max(b.longest, time.Since(b.began)), b, b.where, b.trouble}
	b.longest, b.trouble = 0, nil
	return s
}

// exposedTo classifies b for a failure of the sick nodes. counts is false if b depends on one of them.
func (b *bystander) exposedTo(sick []int) (e exposure, counts bool) {
	isSick := func(i int) bool { return slices.Contains(sick, i) }
	switch {
	case isSick(b.node):
		return 0, false
	case b.queue == "":
		return defining, true
	case !slices.ContainsFunc(b.replicas, isSick):
		return unexposed, true
	}
	return sickMirror, len(b.replicas) == 3 && !isSick(b.leader)
}

// awaitBystanders waits until every bystander has completed a round, so that no stall is cut short or
// carried over to the next failure.
func (s *scenario) awaitBystanders() {
	s.t.Helper()
	var before []int
	for _, b := range s.bystanders {
		before = append(before, b.completed())
	}
	for i, b := range s.bystanders {
		must.Eventually(s.t, fmt.Sprint("the client recovers: ", b), func() bool {
			return b.completed() > before[i]
		})
	}
}

// watchBystanders starts a measurement. The result ends it, and returns the longest stall for each
// exposure to the sick nodes.
func (s *scenario) watchBystanders() func(sick []int) [exposures]stall {
	s.t.Helper()
	for _, b := range s.bystanders {
		if len(b.replicas) == 3 {
			b.leader = s.leaderOf(b.queue)
		}
	}
	s.awaitBystanders()
	for _, b := range s.bystanders {
		b.take()
	}
	return func(sick []int) (longest [exposures]stall) {
		s.t.Helper()
		s.awaitBystanders()
		for _, b := range s.bystanders {
			if e, counts := b.exposedTo(sick); counts {
				if got := b.take(); got.took > longest[e].took {
					longest[e] = got
				}
			}
		}
		return longest
	}
}
