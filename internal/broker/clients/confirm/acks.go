package confirm

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/clients/task"
	"amqpd/internal/plumbing/parallel"
)

// Waiter is a connection whose confirms wait for Acks.
type Waiter interface {
	// Acknowledged sends the confirms that are ready.
	Acknowledged()
}

// Acks counts the acks that one batch expects from one destination: another node, or the replicas
// of a local queue.
type Acks struct {
	To      any           // the destination; only compared
	Since   time.Time     // start of the wait
	Left    atomic.Int32  // ranges that are not acknowledged yet
	Unknown atomic.Bool   // some messages were nacked because their outcome is unknown
	Waiter  Waiter        // or nil
	Done    chan struct{} // closed by the last ack
	Signal  task.Signal   // fired by the last ack, for one task that waits without a goroutine
	latest  *List         // result of the last call of PrependTo, which only the batch makes

	mu      sync.Mutex
	refused map[uint64]bool // guarded by mu: nacked messages without a channel, by index in the batch
	missed  map[uint64]int  // guarded by mu: likewise, how many of their queues were gone
}

// NewAcks returns a counter that expects one ack from the destination to.
func NewAcks(to any) *Acks {
	a := &Acks{To: to, Since: time.Now(), Done: make(chan struct{})}
	a.Left.Store(1)
	return a
}

// End counts n ranges as acknowledged. The last one ends all waits, and sends the waiting confirms.
func (a *Acks) End(n int32) {
	if a.count(n) && a.Waiter != nil {
		a.Waiter.Acknowledged()
	}
}

// WritesPerGoroutine is the number of connections to which one goroutine writes confirms, when many get them at once.
const WritesPerGoroutine = 8

// EndAll is End(1) for each counter in list, whose contents it overwrites. It counts all acks before it sends any confirm,
// so a connection with several batches in the list gets one write.
func EndAll(list []*Acks) {
	waiting := list[:0]
	for _, a := range list {
		if !a.count(1) || a.Waiter == nil {
			continue
		}
		if len(waiting) == 0 || waiting[len(waiting)-1].Waiter != a.Waiter {
			waiting = append(waiting, a)
		}
	}
	parallel.Each(waiting, WritesPerGoroutine, func(a *Acks) { a.Waiter.Acknowledged() })
}

// count counts n ranges as acknowledged. If they were the last, it wakes the goroutines and the task that wait, and
// returns true.
func (a *Acks) count(n int32) bool {
	if a.Left.Add(-n) > 0 {
		return false
	}
	close(a.Done)
	a.Signal.Fire()
	return true
}

// Refuse records that the destination has nacked the message at index msg of the batch.
func (a *Acks) Refuse(msg uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refused == nil {
		a.refused = map[uint64]bool{}
	}
	a.refused[msg] = true
}

// Refused reports whether Refuse was called for msg.
func (a *Acks) Refused(msg int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.refused[uint64(msg)]
}

// Miss records that one queue of the message at index msg of the batch was gone.
func (a *Acks) Miss(msg uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.missed == nil {
		a.missed = map[uint64]int{}
	}
	a.missed[msg]++
}

// Complete reports whether all acks have arrived.
func (a *Acks) Complete() bool { return a.Left.Load() == 0 }

// overdue reports whether the wait has lasted long enough for later confirms to overtake it.
func (a *Acks) overdue() bool { return time.Since(a.Since) >= OvertakeAfter }

// List lists the counters that a message waits for. It is immutable, and nil is the empty list.
type List struct {
	Acks *Acks
	Next *List
}

// PrependTo returns rest with a in front. Consecutive messages with the same destinations get the same
// list, so their confirms form one run.
func (a *Acks) PrependTo(rest *List) *List {
	if a.latest == nil || a.latest.Next != rest {
		a.latest = &List{Acks: a, Next: rest}
	}
	return a.latest
}

// Incomplete returns the list from its first counter that still expects an ack, or nil.
func (l *List) Incomplete() *List {
	for l != nil && l.Acks.Complete() {
		l = l.Next
	}
	return l
}

// Refused reports whether a destination nacked the message at index msg of its batch.
func (l *List) Refused(msg int) bool { return l != nil && (l.Acks.Refused(msg) || l.Next.Refused(msg)) }

// Missed returns how many queues of the message at index msg of its batch were gone.
func (l *List) Missed(msg int) (queues int) {
	for ; l != nil; l = l.Next {
		l.Acks.mu.Lock()
		queues += l.Acks.missed[uint64(msg)]
		l.Acks.mu.Unlock()
	}
	return queues
}

// Unknown reports whether a destination has left some outcome unknown.
func (l *List) Unknown() bool { return l != nil && (l.Acks.Unknown.Load() || l.Next.Unknown()) }

// LateAcks remembers the acks that were late, so that each slow destination costs only one wait.
type LateAcks struct {
	mu   sync.Mutex
	list []*Acks // guarded by mu
}

// Await waits until the acks of l have arrived, for at most OvertakeAfter since they were asked for. It
// returns false if they are late.
func (s *LateAcks) Await(l *List) bool {
	for l = l.Incomplete(); l != nil; l = l.Incomplete() {
		a := l.Acks
		s.mu.Lock()
		s.list = slices.DeleteFunc(s.list, (*Acks).Complete)
		slow := slices.ContainsFunc(s.list, func(late *Acks) bool { return late.To == a.To })
		s.mu.Unlock()
		if slow {
			return false
		}
		select {
		case <-a.Done:
		case <-time.After(OvertakeAfter - time.Since(a.Since)):
			s.mu.Lock()
			s.list = append(s.list, a)
			s.mu.Unlock()
			return false
		}
	}
	return true
}
