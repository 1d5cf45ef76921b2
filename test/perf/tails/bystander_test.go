package tails

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

const (
	movedQueues  = 200
	movedBacklog = 2000 // messages in each queue
	retryDelay   = 50 * time.Millisecond
)

// moveMany lets one policy move the backlogs of many queues. Meanwhile bystanders in the same virtual host use dead letters
// of their own.
func moveMany(x *trial) func() {
	queues := max(x.scaled(movedQueues), 1)
	x.declare("dead", amqp.Table{})
	for i := range queues {
		name := fmt.Sprint("old", i)
		x.declare(name, deadLettersTo("dead"))
		for range movedBacklog {
			must.OK(x, x.ch.Publish("", name, false, false, persistent(100)))
		}
		x.await(name, movedBacklog)
	}
	bystanders := []*bystander{
		x.newBystander("retry", retryDelay, retry(1)),
		x.newBystander("1000-retries", retryDelay, retry(1000)),
		x.newBystander("declare", time.Millisecond, (*bystander).declare),
		x.newBystander("rejection", time.Hour, (*bystander).reject),
	}
	return func() {
		moved := make(chan struct{})
		var all sync.WaitGroup
		defer all.Wait()
		defer close(moved)
		for _, b := range bystanders {
			all.Go(func() { b.repeatUntil(moved) })
		}
		x.nodes[0].Ask(http.MethodPut, "/api/policies/%2F/move", `{"pattern":"^old","definition":{"max-length":0}}`)
		x.await("dead", queues*(movedBacklog-1)) // a quorum queue of RabbitMQ may keep one message
	}
}

func deadLettersTo(queue string) amqp.Table {
	return amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
}

// bystander is a client with a queue whose dead letters the client consumes.
type bystander struct {
	x       *trial
	queue   string
	ch      *amqp.Channel
	letters <-chan amqp.Delivery
	turn    func(*bystander) time.Duration // returns how long the client has waited
}

func (x *trial) newBystander(name string, ttl time.Duration, turn func(*bystander) time.Duration) *bystander {
	target := name + ".dead"
	arguments := deadLettersTo(target)
	arguments["x-message-ttl"] = ttl.Milliseconds()
	x.declare(target, amqp.Table{})
	x.declare(name, arguments)
	b := &bystander{x: x, queue: name, ch: x.nodes[0].Channel(), turn: turn}
	must.OK(x, b.ch.Confirm(false))
	var err error
	b.letters, err = b.ch.Consume(target, "", true, false, false, false, nil)
	must.OK(x, err)
	return b
}

func (b *bystander) repeatUntil(done <-chan struct{}) {
	var longest time.Duration
	for {
		longest = max(longest, b.turn(b))
		select {
		case <-time.After(5 * time.Millisecond):
		case <-done:
			b.x.Logf("the longest wait of a bystander's %s is %d ms", b.queue, longest.Milliseconds())
			b.x.noteBystander(longest)
			return
		}
	}
}

// publish publishes n messages, and waits for the confirm of the last.
func (b *bystander) publish(n int) {
	var last *amqp.DeferredConfirmation
	for range n {
		var err error
		last, err = b.ch.PublishWithDeferredConfirm("", b.queue, false, false, persistent(100))
		must.OK(b.x, err)
	}
	last.Wait()
}

// retry measures how much later than their TTL n messages arrive.
func retry(n int) func(*bystander) time.Duration {
	return func(b *bystander) time.Duration {
		b.publish(n)
		due := time.Now().Add(retryDelay)
		for range n {
			<-b.letters
		}
		return time.Since(due)
	}
}

// declare measures a declare of a queue whose message is just expiring.
func (b *bystander) declare() time.Duration {
	b.publish(1)
	time.Sleep(time.Millisecond)
	began := time.Now()
	_, err := b.ch.QueueDeclarePassive(b.queue, true, false, false, false, nil)
	must.OK(b.x, err)
	waited := time.Since(began)
	<-b.letters
	return waited
}

// reject measures the time from a rejection until the dead letter arrives.
func (b *bystander) reject() time.Duration {
	b.publish(1)
	d, _, err := b.ch.Get(b.queue, false)
	must.OK(b.x, err)
	began := time.Now()
	must.OK(b.x, d.Reject(false))
	<-b.letters
	return time.Since(began)
}
