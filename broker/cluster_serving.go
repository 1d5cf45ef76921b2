package broker

import (
	"context"
	"sync"
	"time"

	"amqpd/cluster/meta"
)

const (
	// serviceServing reports whether a node's process has finished starting.
	serviceServing = "serving"
	// servingTimeout limits a request to serviceServing.
	servingTimeout = time.Second
	// absentPause is the time between two checks of a node that does not answer.
	absentPause = 20 * time.Millisecond
)

// beginServing notes that the member has finished starting.
func (n *localNode) beginServing() { n.started.Store(true) }

// serving reports whether beginServing was called.
func (n *localNode) serving() bool { return n.started.Load() }

// askServing asks another node whether it serves clients.
func (n *localNode) askServing(node string) (bool, error) {
	return ask[bool](n, node, serviceServing, servingTimeout, true)
}

// othersMayServe reports whether another node serves clients, or is up and does not say.
func (n *localNode) othersMayServe(view *meta.View) bool {
	ctx, cancel := context.WithTimeout(context.Background(), commitTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for other := range view.Nodes() {
		if other.ID == n.id {
			continue
		}
		asking.Go(func() {
			for ctx.Err() == nil {
				serving, err := n.askServing(other.ID)
				switch {
				case serving:
					cancel()
				case err == nil || !isUp(n.View(), other.ID):
					return
				default:
					time.Sleep(absentPause)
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
