package admission

import (
	"container/list"
	"errors"
	"runtime"
	"sync"
	"time"
)

// The errors of Enter.
var (
	ErrFull = errors.New("too many clients are waiting")
	ErrLeft = errors.New("the client has left, or its time is up")
)

const (
	// PresenceInterval is the wait after which a client is first looked for. One that waits less is always admitted,
	// because it may send its messages right behind the login, and close without reading.
	PresenceInterval = 250 * time.Millisecond
	// maxPresenceInterval is what that doubles to, so that a long line is cheap.
	maxPresenceInterval = 2 * time.Second
)

// Slots returns the number of clients that a Line admits at once: half of the CPUs.
func Slots() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// Line admits clients to its slots in their order of arrival. The zero value is ready, and safe for concurrent use.
type Line struct {
	// MaxWaiting limits the clients in the line. 0 means no limit.
	MaxWaiting int
	// Overload, unless 0, is the wait of the oldest client from which the newest goes first. In order of arrival, each
	// would get its slot just before its timeout, and come back having wasted it.
	Overload time.Duration

	mu      sync.Mutex
	slots   int       // guarded by mu; 0 until the first Enter
	taken   int       // guarded by mu
	waiting list.List // guarded by mu: of *waiter, oldest first; empty unless all slots are taken
}

type waiter struct {
	since    time.Time
	admitted chan struct{} // closed under Line.mu when it has a slot
}

// Enter waits for a slot, which Leave frees. present reports whether the client is still there.
func (l *Line) Enter(present func() bool) error {
	place, err := l.join()
	if place == nil {
		return err
	}
	w := place.Value.(*waiter)
	for interval := PresenceInterval; ; interval = min(2*interval, maxPresenceInterval) {
		admitted := false
		select {
		case <-w.admitted:
			admitted = true
		case <-time.After(interval):
		}
		if time.Since(w.since) >= PresenceInterval && !present() {
			l.abandon(place)
			return ErrLeft
		}
		if admitted {
			return nil
		}
	}
}

// join takes a free slot, or else returns a place in the line.
func (l *Line) join() (*list.Element, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.slots == 0 {
		l.slots = Slots()
	}
	if l.taken < l.slots {
		l.taken++
		return nil, nil
	}
	if l.MaxWaiting > 0 && l.waiting.Len() >= l.MaxWaiting {
		return nil, ErrFull
	}
	return l.waiting.PushBack(&waiter{time.Now(), make(chan struct{})}), nil
}

// abandon gives up a place, or the slot that it has got.
func (l *Line) abandon(place *list.Element) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-place.Value.(*waiter).admitted:
		l.passOn()
	default:
		l.waiting.Remove(place)
	}
}

// Leave frees a slot.
func (l *Line) Leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passOn()
}

// passOn gives a slot to the next client. REQUIRES mu.
func (l *Line) passOn() {
	next := l.waiting.Front()
	if next == nil {
		l.taken--
		return
	}
	if l.Overload > 0 && time.Since(next.Value.(*waiter).since) > l.Overload {
		next = l.waiting.Back()
	}
	close(l.waiting.Remove(next).(*waiter).admitted)
}

// Use returns the number of clients that have a slot, and of those that wait.
func (l *Line) Use() (admitted, waiting int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.taken, l.waiting.Len()
}
