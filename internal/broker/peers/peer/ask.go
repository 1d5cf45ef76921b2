package peer

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"amqpd/internal/cluster"
)

// askRoundTrips is the number of round trips that a request takes on a new encrypted connection.
const askRoundTrips = 5

// Ask sends a request to another node and returns the reply. It gives up when the node stops or the
// timeout expires. The timeout is extended by the round trips to that node, so a distant node has as
// long to reply as a near one.
func Ask[A, Q any](n *Node, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	return ask[A](n.ending, n, node, service, timeout, question)
}

// AskOften is Ask for a small, frequent request that is safe to repeat. It keeps its stream for the next one.
func AskOften[A, Q any](n *Node, node, service string, timeout time.Duration, question Q) (A, error) {
	ctx, cancel := n.withTimeout(n.ending, node, timeout)
	defer cancel()
	key := sharedKey{node, service}
	for {
		var answer A
		var err error
		l, kept := n.idle.take(key)
		if !kept {
			l, err = n.openLine(ctx, key)
		}
		if err != nil {
			return answer, err
		}
		err = l.exchange(ctx, question, &answer)
		if err != nil || !n.idle.keep(key, l) {
			_ = l.Close()
		}
		// A kept stream may have ended since.
		if err == nil || !kept || ctx.Err() != nil {
			return answer, err
		}
	}
}

// AskIfAnswering is AskOften for a client that can do without the reply. After one such request to a node has timed out,
// the next ones fail at once until that node answers again.
func AskIfAnswering[A, Q any](n *Node, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	err = n.outages.Do(node, func() (err error) {
		answer, err = AskOften[A](n, node, service, timeout, question)
		return err
	}, func() bool {
		_, err := Ask[A](n, node, service, timeout, question)
		return err == nil || n.ending.Err() != nil || !IsUp(n.View(), node)
	})
	return answer, err
}

// AskWhileUp is Ask for a reply that is worth a long timeout. It also gives up within a second once the other node
// is down, or this one cannot know that.
func AskWhileUp[A, Q any](n *Node, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	ctx, cancel := context.WithCancel(n.ending)
	defer cancel()
	go func() {
		defer cancel()
		for up := true; up; up = IsUp(n.View(), node) && n.HoldsLease() {
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return
			}
		}
	}()
	return ask[A](ctx, n, node, service, timeout, question)
}

func ask[A, Q any](ctx context.Context, n *Node, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	ctx, cancel := n.withTimeout(ctx, node, timeout)
	defer cancel()
	l, err := n.openLine(ctx, sharedKey{node, service})
	if err != nil {
		return answer, err
	}
	defer l.Close()
	err = l.exchange(ctx, question, &answer)
	return answer, err
}

// withTimeout returns the context for a request to a node.
func (n *Node) withTimeout(ctx context.Context, node string, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, timeout+askRoundTrips*n.roundTrip(node))
}

// roundTrip is Member(node).RoundTrip, without listing all members.
func (n *Node) roundTrip(node string) time.Duration {
	if n.cluster == nil {
		return 0
	}
	return n.cluster.RoundTrip(node)
}

// AskOthers asks all other nodes that are up, one after another. It stops at the first that does not answer.
func AskOthers[A, Q any](n *Node, service string, timeout time.Duration, question Q) (answers []A, err error) {
	for other := range n.View().Nodes() {
		if !other.Alive || other.ID == n.id {
			continue
		}
		answer, err := Ask[A](n, other.ID, service, timeout, question)
		if err != nil {
			return nil, fmt.Errorf("node '%s' did not answer: %w", other.Name, err)
		}
		answers = append(answers, answer)
	}
	return answers, nil
}

// Answer is the server side of Ask. It replies to each request for a service with the result of answer.
func Answer[Q, A any](n *Node, service string, timeout time.Duration, answer func(Q) A) {
	n.HandleShared(service, func(_ cluster.Peer, conn net.Conn) {
		_ = conn.SetDeadline(time.Now().Add(timeout))
		l := newLine(conn)
		for {
			var question Q
			if l.in.Decode(&question) != nil || l.out.Encode(answer(question)) != nil {
				return
			}
			_ = conn.SetDeadline(time.Time{}) // the asking node closes the stream when it is done, or gives up
		}
	})
}

// TellAll sends a request to all other nodes at once, and waits for them. Unlike Ask it works after EndWaits, until ctx is done.
func TellAll[Q any](ctx context.Context, n *Node, service string, timeout time.Duration, news Q) {
	askEach(n, func(node string) (struct{}, error) { return ask[struct{}](ctx, n, node, service, timeout, news) })
}

// AskAll asks all other nodes at once, and returns their answers by node name. missing names the nodes that are
// down or did not answer.
func AskAll[A, Q any](n *Node, service string, timeout time.Duration, question Q) (answers map[string]A, missing []string) {
	return askEach(n, func(node string) (A, error) { return Ask[A](n, node, service, timeout, question) })
}

// AskAllOften is AskAll with AskOften.
func AskAllOften[A, Q any](n *Node, service string, timeout time.Duration, question Q) (answers map[string]A, missing []string) {
	return askEach(n, func(node string) (A, error) { return AskOften[A](n, node, service, timeout, question) })
}

func askEach[A any](n *Node, askOne func(node string) (A, error)) (answers map[string]A, missing []string) {
	answers = map[string]A{}
	if n.Single() {
		return answers, nil
	}
	var mu sync.Mutex
	var requests []func()
	for other := range n.View().Nodes() {
		if other.ID == n.id {
			continue
		}
		missing = append(missing, other.Name)
		if !other.Alive {
			continue
		}
		requests = append(requests, func() {
			answer, err := askOne(other.ID)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[other.Name] = answer
			}
		})
	}
	runAll(requests)
	return answers, slices.DeleteFunc(missing, func(name string) bool {
		_, answered := answers[name]
		return answered || name == n.Name()
	})
}

// runAll runs the functions at once, and waits for them. The last uses the caller's goroutine, whose stack has grown already.
func runAll(all []func()) {
	var running sync.WaitGroup
	for i, f := range all {
		if i < len(all)-1 {
			running.Go(f)
		} else {
			f()
		}
	}
	running.Wait()
}
