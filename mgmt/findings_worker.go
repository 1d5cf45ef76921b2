package mgmt

import (
	"context"
	"time"

	"amqpd/internal/broker"
)

// workerStopTimeout is how long a stop waits for records that are being stored.
const workerStopTimeout = time.Second

// recordWorker runs rounds that store records in the definitions. It has its own goroutine, because a round can wait
// for the disk or for other nodes, and the checks must go on meanwhile. The zero value does nothing.
type recordWorker struct {
	due    chan struct{} // has an element if a round is due
	done   chan struct{}
	cancel context.CancelFunc
}

// start calls round after each wake, and last when the worker stops.
func (w *recordWorker) start(round func(context.Context), last func()) {
	ctx, cancel := context.WithCancel(context.Background())
	w.due, w.done, w.cancel = make(chan struct{}, 1), make(chan struct{}), cancel
	go func() {
		defer close(w.done)
		for {
			select {
			case <-w.due:
				round(ctx)
			case <-ctx.Done():
				last()
				return
			}
		}
	}()
}

// wake asks for a round without waiting.
func (w *recordWorker) wake() {
	select {
	case w.due <- struct{}{}:
	default:
	}
}

func (w *recordWorker) stop() {
	if w.cancel == nil {
		return
	}
	w.cancel()
	select {
	case <-w.done:
	case <-time.After(workerStopTimeout):
	}
}

func (s *Server) hasMajority() bool {
	c := s.broker.Cluster()
	return c == nil || c.Leased()
}

// mayStoreRecords leaves the last space of a full disk to the messages.
func (s *Server) mayStoreRecords() bool {
	return s.hasMajority() && s.broker.Alarms()&broker.AlarmDisk == 0
}
