package statekinds

import (
	"maps"
	"net/http"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// ledger publishes numbers through every way in which the broker moves messages by itself, and remembers which
// were confirmed:
//
//	entry ── shovel ──► middle ── shovel over AMQP 1.0 ──► expiring ── dead letters ──► exit
type ledger struct {
	c    *client
	stop func()

	mu        sync.Mutex
	confirmed map[string]bool // guarded by mu
}

// declareRoute declares the ledger's queues, against the flow so that a backup takes its snapshots in that order.
func declareRoute(c *client) {
	c.declare("exit", nil)
	c.declare("expiring", amqp.Table{"x-message-ttl": 5, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "exit"})
	c.declare("middle", nil)
	c.Ask(http.MethodPut, "/api/parameters/shovel/%2F/onward", `{"value":{"reconnect-delay":0.1,
		"src-protocol":"amqp10","src-uri":"amqp://","src-address":"/queues/middle",
		"dest-protocol":"amqp10","dest-uri":"amqp://","dest-address":"/queues/expiring"}}`)
	c.declare("entry", nil)
	c.shovel("ledger", "amqp://", "entry", "middle")
}

// startLedger publishes through c's node until stop is called.
func startLedger(c *client) *ledger { return startLedgerAt(c, 0) }

// startLedgerAt is startLedger with the first number.
func startLedgerAt(c *client, first int) *ledger {
	ch, quit := connect(c.t, c.Node).ch, make(chan struct{})
	var publisher sync.WaitGroup
	l := &ledger{c: c, confirmed: map[string]bool{}, stop: sync.OnceFunc(func() { close(quit); publisher.Wait() })}
	c.t.Cleanup(l.stop)
	publisher.Go(func() {
		for i, pace := first, time.Tick(2*time.Millisecond); ; i++ {
			select {
			case <-quit:
				return
			case <-pace:
			}
			confirm, err := ch.PublishWithDeferredConfirm("", "entry", false, false, amqp.Publishing{DeliveryMode: 2, Body: []byte(strconv.Itoa(i))})
			if err == nil && confirm.Wait() {
				l.mu.Lock()
				l.confirmed[strconv.Itoa(i)] = true
				l.mu.Unlock()
			}
		}
	})
	l.advance()
	return l
}

func (l *ledger) soFar() map[string]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.confirmed)
}

// advance waits for more confirms.
func (l *ledger) advance() {
	before := len(l.soFar())
	must.Eventually(l.c.t, "the traffic goes on", func() bool { return len(l.soFar()) >= before+20 })
}

// account consumes the ledger's messages until all that are owed have arrived.
func (c *client) account(owed map[string]bool) {
	c.t.Helper()
	deliveries, err := c.Channel().Consume("exit", "", true, false, false, false, nil)
	must.OK(c.t, err)
	defer func(all int) { c.t.Logf("%d of %d confirmed messages are missing", len(owed), all) }(len(owed))
	for len(owed) > 0 {
		d := c.next(deliveries)
		c.equal("the consumer runs", d.Body != nil, true)
		delete(owed, string(d.Body))
	}
}
