package peer

import (
	"context"
	"encoding/gob"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"amqpd/cluster"
)

// askRoundTrips is the number of round trips that a request takes on a new encrypted connection.
const askRoundTrips = 5

// Ask sends a request to another node and returns the reply. It gives up when the node stops or the
// timeout expires. The timeout is extended by the round trips to that node, so a distant node has as
// long to reply as a near one.
func Ask[A, Q any](n *Node, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	return ask[A](n.ending, n, node, service, timeout, question)
}

// AskIfAnswering is Ask for a client that can do without the reply. After one such request to a node has timed out,
// the next ones fail at once until that node answers again. The request must be safe to repeat.
func AskIfAnswering[A, Q any](n *Node, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	err = n.outages.Do(node, func() (err error) {
		answer, err = Ask[A](n, node, service, timeout, question)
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
	for _, m := range n.cluster.Members() {
		if m.ID == node {
			timeout += askRoundTrips * m.RoundTrip
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := n.DialShared(ctx, node, service)
	if err != nil {
		return answer, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer conn.Close()
	if err = gob.NewEncoder(conn).Encode(question); err == nil {
		err = gob.NewDecoder(conn).Decode(&answer)
	}
	if err != nil && ctx.Err() != nil { // the timeout closed the connection
		err = ctx.Err()
	}
	return answer, err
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
		var question Q
		if gob.NewDecoder(conn).Decode(&question) == nil {
			_ = gob.NewEncoder(conn).Encode(answer(question))
		}
	})
}

// AskAll asks all other nodes at once, and returns their answers by node name. missing names the nodes that are
// down, lack the feature or did not answer.
func AskAll[A, Q any](n *Node, f Feature, service string, timeout time.Duration, question Q) (answers map[string]A, missing []string) {
	answers = map[string]A{}
	if n.Single() {
		return answers, nil
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	lacking := n.Lacking(f)
	for other := range n.View().Nodes() {
		if other.ID == n.id {
			continue
		}
		missing = append(missing, other.Name)
		if !other.Alive || slices.Contains(lacking, other.Name) {
			continue
		}
		asking.Go(func() {
			if answer, err := Ask[A](n, other.ID, service, timeout, question); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[other.Name] = answer
			}
		})
	}
	asking.Wait()
	return answers, slices.DeleteFunc(missing, func(name string) bool {
		_, answered := answers[name]
		return answered || name == n.Name()
	})
}
