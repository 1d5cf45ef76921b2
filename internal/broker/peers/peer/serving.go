package peer

import (
	"context"
	"sync"
	"time"

	"amqpd/internal/cluster/meta"
)

const (
	// serviceServing reports whether a node's process has finished starting.
	serviceServing = "serving"
	// servingTimeout limits a request to serviceServing.
	servingTimeout = time.Second
	// AbsentPause is the time between two checks of a node that does not answer.
	AbsentPause = 20 * time.Millisecond
)

// BeginServing notes that the member has finished starting.
func (n *Node) BeginServing() { n.started.Store(true) }

// Serving reports whether BeginServing was called.
func (n *Node) Serving() bool { return n.started.Load() }

// AskServing asks another node whether it serves clients.
func (n *Node) AskServing(node string) (bool, error) {
	return Ask[bool](n, node, serviceServing, servingTimeout, true)
}

// OthersMayServe reports whether another node serves clients, or is up and does not say.
func (n *Node) OthersMayServe(view *meta.View) bool {
	ctx, cancel := context.WithTimeout(context.Background(), CommitTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for other := range view.Nodes() {
		if other.ID == n.id {
			continue
		}
		asking.Go(func() {
			for ctx.Err() == nil {
				serving, err := n.AskServing(other.ID)
				switch {
				case serving:
					cancel()
				case err == nil || !IsUp(n.View(), other.ID):
					return
				default:
					time.Sleep(AbsentPause)
				}
			}
		})
	}
	over := make(chan struct{})
	go func() {
		asking.Wait()
		close(over)
	}()
	select {
	case <-over:
	case <-ctx.Done(): // the remaining requests end by themselves
	}
	return ctx.Err() != nil
}
