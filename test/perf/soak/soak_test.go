package soak

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/system"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// soak is a cluster under load.
type soak struct {
	t     *testing.T
	nodes []*node.Node
	load  context.Context // ends when the publishers and the churn are to stop
	fail  func(error)     // ends the load early
}

func TestSoak(t *testing.T) {
	system.NeedsProc(t)
	span := time.Duration(node.Setting(t, "SOAK_SECONDS", 3)) * time.Second
	load, stop := context.WithCancel(t.Context())
	defer stop()
	s := &soak{t: t, nodes: amqpd.StartCluster(t, 3).Nodes, load: load}
	s.fail = func(err error) {
		if err != nil {
			t.Error(err)
			stop()
		}
	}
	s.nodes[0].Ask(http.MethodPut, "/api/policies/%2F/mirrored", `{"pattern": "^mirrored", "definition": {"ha-mode": "all"}}`)
	flows := newFlows()
	for i, f := range flows {
		s.fail(s.with(i, f.declare))
	}
	began, cpu := time.Now(), s.cpu()
	var clients sync.WaitGroup
	for i, f := range flows {
		clients.Go(func() { s.fail(f.publish(s, i)) })
		clients.Go(func() { s.fail(f.consume(s, i)) })
	}
	for _, c := range churns {
		clients.Go(func() { s.fail(c.run(s)) })
	}
	series := s.watch(span)
	stop()
	clients.Wait()
	t.Logf("the nodes used %.0f %% of a core together", 100*(s.cpu()-cpu).Seconds()/time.Since(began).Seconds())
	for _, f := range flows {
		t.Logf("%-12s %d confirmed, %d redelivered", f.queue, f.confirmed.Load(), f.redelivered)
	}
	if !t.Failed() {
		s.judge(series, span)
	}
}

func (s *soak) cpu() (sum time.Duration) {
	for _, n := range s.nodes {
		sum += n.CPU()
	}
	return sum
}

// dial connects to node i, counted round the cluster.
func (s *soak) dial(i int) (*amqp.Connection, error) {
	return amqp.DialConfig("amqp://"+s.nodes[i%len(s.nodes)].Addr, amqp.Config{Dial: amqp.DefaultDial(node.Patience)})
}

// with calls f with a channel in confirm mode on a new connection to node i.
func (s *soak) with(i int, f func(*amqp.Channel) error) error {
	c, err := s.dial(i)
	if err != nil {
		return err
	}
	defer c.Close()
	ch, err := confirming(c)
	if err != nil {
		return err
	}
	return f(ch)
}

func confirming(c *amqp.Connection) (*amqp.Channel, error) {
	ch, err := c.Channel()
	if err != nil {
		return nil, err
	}
	return ch, ch.Confirm(false)
}

// send publishes messages and waits for their confirms.
func send(ch *amqp.Channel, exchange, key string, messages ...amqp.Publishing) error {
	var confirms []*amqp.DeferredConfirmation
	for _, m := range messages {
		c, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
		if err != nil {
			return err
		}
		confirms = append(confirms, c)
	}
	ctx, cancel := context.WithTimeout(context.Background(), node.Patience)
	defer cancel()
	for _, c := range confirms {
		if acked, err := c.WaitContext(ctx); !acked {
			return fmt.Errorf("a message for %s was not confirmed (%v)", key, err)
		}
	}
	return nil
}

// next waits for a tick, and reports whether the load goes on.
func (s *soak) next(tick *time.Ticker) bool {
	select {
	case <-tick.C:
	case <-s.load.Done():
	}
	return s.load.Err() == nil
}
