package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// serviceCompare answers a request with a page.
const serviceCompare = "compare"

const (
	requestTimeout = 30 * time.Second
	// A queue whose leader changes is compared again after retryPause, up to attempts times in all.
	attempts   = 3
	retryPause = time.Second
)

// Host gives access to this node's queues and replicas, by queue ID.
type Host interface {
	// Core calls f under the lock of a queue or replica. It does nothing if there is none, or while that still has
	// entries that are settled.
	Core(id uint64, f func(*queue.Queue))
	// Leader calls f under the lock of a replicated queue or stream, if this node leads that.
	Leader(id uint64, f func(*mirror.Leader))
	// Log returns the replica of a stream, or nil.
	Log(id uint64) *stream.Log
}

// Service runs comparisons, and answers those of other nodes.
type Service struct {
	node    *peer.Node
	host    Host
	store   *store.Store
	reading chan struct{} // full while a page is read and during the pause after it, and for good after Stop
}

// New returns the service of a node.
func New(node *peer.Node, host Host, st *store.Store) *Service {
	return &Service{node: node, host: host, store: st, reading: make(chan struct{}, 1)}
}

// Serve begins to answer other nodes.
func (s *Service) Serve() {
	peer.Answer(s.node, serviceCompare, requestTimeout, func(r request) page { return s.answer(s.node.Context(), r) })
}

// Stop waits for the page that is being read. No other is read afterwards, so the store may close.
func (s *Service) Stop() { s.reading <- struct{}{} }

// Compare compares each replica of a queue or stream with its leader. It returns nothing for a queue that has no
// replicas, or no longer exists. After ctx has ended it asks for no further page.
func (s *Service) Compare(ctx context.Context, id uint64) []Result {
	moved := func(r Result) bool { return errors.Is(r.Incomplete, errMoved) }
	differs := func(r Result) bool { return r.Differs }
	for attempt := 1; ; attempt++ {
		results := s.compareOnce(ctx, id)
		final := attempt == attempts || !slices.ContainsFunc(results, moved) || slices.ContainsFunc(results, differs)
		if final || !sleep(ctx, retryPause) {
			return results
		}
	}
}

func (s *Service) compareOnce(ctx context.Context, id uint64) (results []Result) {
	view := s.node.View()
	at, placed := view.Placement(id)
	if !placed || (at.InSync|at.Target).Len() < 2 {
		return nil
	}
	reader := func(n *meta.Node) func(from, to uint64) (page, error) {
		return func(from, to uint64) (page, error) {
			return s.ask(ctx, n, request{Queue: id, Epoch: at.Epoch, From: from, To: to})
		}
	}
	leader, led := view.NodeNumbered(at.Leader)
	for n := range view.Nodes() {
		if n.Number == at.Leader || !(at.InSync | at.Target).Has(n.Number) {
			continue
		}
		if !led {
			results = append(results, Result{Node: n.Name, Incomplete: errors.New("the queue has no leader")})
			continue
		}
		p := pair{Result: Result{Leader: leader.Name, Node: n.Name}, leader: reader(leader), replica: reader(n)}
		p.await = func() (page, error) {
			if err := s.checkNode(n); err != nil {
				return page{}, err
			}
			return s.ask(ctx, leader, request{Queue: id, Epoch: at.Epoch, Await: n.Number})
		}
		p.run()
		results = append(results, p.Result)
	}
	return results
}

// checkNode returns why a node cannot be asked, or nil.
func (s *Service) checkNode(n *meta.Node) error {
	if !peer.IsUp(s.node.View(), n.ID) {
		return fmt.Errorf("%s is down", n.Name)
	}
	return nil
}

// ask sends a request to a node, which may be this one.
func (s *Service) ask(ctx context.Context, n *meta.Node, r request) (p page, err error) {
	if err := errors.Join(ctx.Err(), s.checkNode(n)); err != nil {
		return p, err
	}
	if n.ID == s.node.ID() {
		p = s.answer(ctx, r)
	} else {
		p, err = peer.AskWhileUp[page](s.node, n.ID, serviceCompare, requestTimeout, r)
	}
	switch {
	case err != nil:
		return p, fmt.Errorf("%s does not answer: %w", n.Name, err)
	case p.Failure == errMoved.Error():
		return p, errMoved
	case p.Failure != "":
		return p, errors.New(p.Failure)
	}
	return p, nil
}

// sleep reports whether d has passed before the context ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
