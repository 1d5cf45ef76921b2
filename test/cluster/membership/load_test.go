package membership

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/ledger"
	"amqpd/test/node"
)

// The durable queues of the load. Queue i of each kind is on node i.
var (
	kept   = []string{"kept.0", "kept.1", "kept.2"} // no consumers
	served = []string{"served.0", "served.1"}       // with consumers
	paired = []string{"paired.0", "paired.1"}       // transactions publish to both
	dying  = []string{"dying", "grave"}             // the first dead-letters expired messages to the second
	all    = slices.Concat(kept, served, paired, dying)
)

const (
	replyTimeout = 5 * time.Second // after this, a client switches to another node
	ttl          = 50              // TTL of the queue "dying", in ms
)

// load is a set of clients that use all nodes concurrently and reconnect when they lose their node.
type load struct {
	nodes   []*node.Node
	ledger  *ledger.Ledger
	seed    uint64
	stopped chan struct{} // closed to stop the clients
	clients sync.WaitGroup
	serial  int // number of clients started

	mu           sync.Mutex
	exclusive    map[string]int // maps each exclusive queue to its node
	transactions map[string]int // the number of messages that each publishes to each of paired, by its name
}

// startLoad starts clients of each kind.
func startLoad(nodes []*node.Node, l *ledger.Ledger, seed uint64) *load {
	w := &load{nodes: nodes, ledger: l, seed: seed, stopped: make(chan struct{}), exclusive: map[string]int{}, transactions: map[string]int{}}
	for _, q := range slices.Concat(kept, served, dying[:1]) {
		w.start(func(c *client) { c.publish(q) })
	}
	for _, q := range served {
		w.start(func(c *client) { c.consume(q) })
	}
	w.start((*client).commit)
	w.start((*client).holdExclusive)
	w.start((*client).holdExclusive)
	return w
}

// stop ends the clients and waits for them.
func (w *load) stop() {
	close(w.stopped)
	w.clients.Wait()
}

func (w *load) running() bool {
	select {
	case <-w.stopped:
		return false
	default:
		return true
	}
}

// start starts a client that calls do repeatedly, each time connected to a random node.
func (w *load) start(do func(*client)) {
	w.serial++
	serial := w.serial
	random := rand.New(rand.NewPCG(w.seed, uint64(serial)))
	w.clients.Go(func() {
		for n := 0; w.running(); n++ {
			c := &client{load: w, name: fmt.Sprintf("%d.%d.%d", w.seed, serial, n), random: random, node: random.IntN(len(w.nodes))}
			if c.connect(w.nodes[c.node].Addr) == nil {
				do(c)
				c.leave()
			}
			select {
			case <-time.After(10 * time.Millisecond):
			case <-w.stopped:
			}
		}
	})
}

// client is one connection with a channel.
type client struct {
	*load
	name   string
	node   int
	random *rand.Rand
	socket net.Conn
	conn   *amqp.Connection
	ch     *amqp.Channel
}

// connect connects to a node, with a timeout.
func (c *client) connect(address string) error {
	var err error
	c.conn, err = amqp.DialConfig("amqp://guest:guest@"+address, amqp.Config{Heartbeat: 10 * time.Second, Dial: func(network, address string) (net.Conn, error) {
		socket, err := net.DialTimeout(network, address, replyTimeout)
		if err == nil {
			c.socket = socket
			err = socket.SetDeadline(time.Now().Add(replyTimeout)) // the library clears it after the handshake
		}
		return socket, err
	}})
	if err == nil {
		defer c.watchdog()()
		c.ch, err = c.conn.Channel()
	}
	if err != nil && c.socket != nil {
		c.socket.Close()
	}
	return err
}

// watchdog closes the connection unless the caller calls done within replyTimeout.
func (c *client) watchdog() (done func()) {
	late := time.AfterFunc(replyTimeout, func() { c.socket.Close() })
	return func() { late.Stop() }
}

// leave closes the connection, randomly with or without connection.close.
func (c *client) leave() {
	defer c.socket.Close()
	if c.random.IntN(2) == 0 {
		defer c.watchdog()()
		c.conn.Close()
	}
}

// publish publishes a random number of messages and records which were confirmed.
func (c *client) publish(queue string) {
	done := c.watchdog()
	err := c.ch.Confirm(false)
	done()
	for number, end := 0, c.random.IntN(1000); err == nil && number < end && c.running(); {
		ctx, cancel := context.WithTimeout(context.Background(), replyTimeout)
		var confirms []*amqp.DeferredConfirmation
		done := c.watchdog()
		for range 1 + c.random.IntN(50) {
			var confirm *amqp.DeferredConfirmation
			if confirm, err = c.ch.PublishWithDeferredConfirm("", queue, false, false, c.message(queue, c.name, number+len(confirms))); err != nil {
				break
			}
			confirms = append(confirms, confirm)
		}
		done()
		for i, confirm := range confirms {
			var ok bool
			if ok, err = confirm.WaitContext(ctx); err != nil {
				break
			}
			c.ledger.Answered(ledger.Message{Queue: queue, Publisher: c.name, Number: number + i}, ok)
		}
		cancel()
		number += len(confirms)
		time.Sleep(time.Duration(c.random.IntN(5)) * time.Millisecond)
	}
}

// message returns a message to publish, and enters it in the ledger.
func (c *client) message(queue, publisher string, number int) amqp.Publishing {
	c.ledger.Sent(ledger.Message{Queue: queue, Publisher: publisher, Number: number})
	return amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%s/%d", publisher, number)}
}

// consume consumes for a while, acknowledging most messages and requeuing the rest.
func (c *client) consume(queue string) {
	done := c.watchdog()
	err := c.ch.Qos(1+c.random.IntN(50), 0, false)
	var deliveries <-chan amqp.Delivery
	if err == nil {
		deliveries, err = c.ch.Consume(queue, "", false, false, false, false, nil)
	}
	done()
	if err != nil {
		return
	}
	end := time.After(time.Duration(c.random.IntN(3000)) * time.Millisecond)
	for {
		select {
		case d, ok := <-deliveries:
			if !ok {
				return
			}
			if c.random.IntN(5) == 0 {
				err = d.Nack(false, true)
			} else {
				c.ledger.Settled(ledger.Parse(queue, string(d.Body)))
				err = d.Ack(false)
			}
			if err != nil {
				return
			}
		case <-end:
			return
		case <-c.stopped:
			return
		}
	}
}

// commit publishes transactions to queues on two nodes.
func (c *client) commit() {
	done := c.watchdog()
	err := c.ch.Tx()
	done()
	for i := 0; err == nil && i < 20 && c.running(); i++ {
		name, n := fmt.Sprintf("%s.%d", c.name, i), 1+c.random.IntN(20)
		c.mu.Lock()
		c.transactions[name] = n
		c.mu.Unlock()
		done := c.watchdog()
		for number := range n {
			for _, q := range paired {
				_ = c.ch.Publish("", q, false, false, c.message(q, name, number))
			}
		}
		err = c.ch.TxCommit()
		done()
		for number := range n {
			for _, q := range paired {
				c.ledger.Answered(ledger.Message{Queue: q, Publisher: name, Number: number}, err == nil)
			}
		}
	}
}

// checkTransactions checks that each queue had all messages of a transaction or none. The clients must have stopped.
func (w *load) checkTransactions(t *testing.T) {
	t.Helper()
	for name, n := range w.transactions {
		for _, queue := range paired {
			found := 0
			for i := range n {
				if w.ledger.Arrived(ledger.Message{Queue: queue, Publisher: name, Number: i}) {
					found++
				}
			}
			if found != n && found != 0 {
				t.Errorf("%d of the %d messages of transaction %s are in %s", found, n, name, queue)
			}
		}
	}
}

// holdExclusive declares exclusive queues and keeps them for 10 s, or until the connection or the load
// ends.
func (c *client) holdExclusive() {
	for i := range 5 {
		name := fmt.Sprintf("own.%s.%d", c.name, i)
		c.mu.Lock()
		c.exclusive[name] = c.node
		c.mu.Unlock()
		done := c.watchdog()
		_, err := c.ch.QueueDeclare(name, false, false, true, false, nil)
		done()
		if err != nil {
			return
		}
	}
	select {
	case <-c.conn.NotifyClose(make(chan *amqp.Error, 1)):
	case <-time.After(10 * time.Second):
	case <-c.stopped:
	}
}

// ownedOn returns the exclusive queues that clients of a node have declared.
func (w *load) ownedOn(node int) (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, on := range w.exclusive {
		if on == node {
			names = append(names, name)
		}
	}
	return names
}
