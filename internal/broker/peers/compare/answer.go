package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

const (
	// A node looks every pollPause whether a replica is ready, for up to pollTimeout.
	pollPause   = 10 * time.Millisecond
	pollTimeout = 5 * time.Second
	// maxReadPause keeps the pause after a read that has hung from using up requestTimeout.
	maxReadPause = time.Second
)

var errBehind = errors.New("the replica is not in sync")

// request asks for the page that begins at From, and ends at To or earlier.
type request struct {
	Queue    uint64
	Epoch    uint32 // the request fails in any other
	From, To uint64
	Await    uint8 // unless 0, the leader reads nothing, and waits for the replica on the node with this number
}

func (s *Service) answer(ctx context.Context, r request) page {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	p := page{From: r.From, To: r.To}
	_, err := s.placement(r)
	if err == nil && r.Await != 0 {
		err = s.await(ctx, r)
	} else if err == nil {
		err = s.read(ctx, r, &p)
	}
	at, moved := s.placement(r)
	if err := cmp.Or(moved, err); err != nil {
		return page{Failure: err.Error()}
	}
	p.Version = at.Version
	return p
}

// placement returns the queue's placement, or errMoved unless that has the request's epoch.
func (s *Service) placement(r request) (*meta.Placement, error) {
	at, placed := s.node.View().Placement(r.Queue)
	if !placed || at.Epoch != r.Epoch {
		return nil, errMoved
	}
	return at, nil
}

// poll calls done until that returns true, the epoch ends, or pollTimeout has passed.
func (s *Service) poll(ctx context.Context, r request, done func(*meta.Placement) bool) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	for {
		at, err := s.placement(r)
		if err != nil || done(at) || !sleep(ctx, pollPause) {
			return
		}
	}
}

// await only watches the acknowledgements. A waiter would be timed, and could take a replica out of the in-sync set.
func (s *Service) await(ctx context.Context, r request) error {
	var goal mirror.Place
	reached := false
	s.poll(ctx, r, func(at *meta.Placement) bool {
		s.host.Leader(r.Queue, func(l *mirror.Leader) {
			if now, epoch := l.Current(); epoch == r.Epoch {
				goal = cmp.Or(goal, now)
				reached = l.InSyncAt(r.Await, goal)
			}
		})
		return reached || !at.InSync.Has(r.Await)
	})
	if !reached {
		return errBehind
	}
	return nil
}

// read fills a page. A node reads one page at a time and then pauses for as long, however many comparisons run.
func (s *Service) read(ctx context.Context, r request, p *page) (err error) {
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return fmt.Errorf("%s is busy or stopping", s.node.Name())
	}
	began := time.Now()
	if log := s.host.Log(r.Queue); log != nil {
		err = p.addRecords(log)
	} else {
		err = s.readQueue(ctx, r, p)
	}
	if err != nil {
		return fmt.Errorf("%s cannot read its replica: %w", s.node.Name(), err)
	}
	sleep(ctx, min(time.Since(began), maxReadPause))
	return nil
}

// readQueue holds the queue's lock only while it lists the messages and takes a reference to each.
func (s *Service) readQueue(ctx context.Context, r request, p *page) error {
	var messages []store.Entry
	var held []store.Pos
	listed := false
	s.poll(ctx, r, func(*meta.Placement) bool {
		s.host.Core(r.Queue, func(core *queue.Queue) {
			messages, listed = p.listMessages(core), true
			for i := range messages {
				held = append(held, messages[i].Pos)
			}
			s.store.RetainAll(held)
		})
		return listed
	})
	if !listed {
		return errors.New("the replica is not ready")
	}
	defer s.store.ReleaseAll(held)
	return p.addMessages(s.store, messages)
}
