package auth

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"
)

// ErrBusy means that a password was not checked, because of other logins that wait for their hashes. It says nothing
// about the credentials, so the client must not get a refusal, after which many stop trying.
var ErrBusy = errors.New("too many logins are waiting")

var errLeft = fmt.Errorf("%w, and the client has left", ErrBusy)

// presenceInterval is how often a waiting login looks for its client. One that waits less is always checked, because a
// client may send its messages right behind the login and close without reading.
const presenceInterval = 250 * time.Millisecond

// hashSlots returns the number of password hashes that may be computed concurrently. It is half of the
// CPUs, so that a login storm leaves the rest for messages.
func hashSlots() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// hashLine admits logins to hashing in their order of arrival.
type hashLine struct {
	slots      chan struct{} // holds a token for each hash in progress
	maxWaiting int64         // 0 means no limit
	waiting    atomic.Int64
}

// enter waits for a slot, which leave frees. present is Request.Present. The error is or wraps ErrBusy.
func (l *hashLine) enter(present func() bool) error {
	select {
	case l.slots <- struct{}{}:
		return nil
	default:
	}
	waiting := l.waiting.Add(1)
	defer l.waiting.Add(-1)
	if l.maxWaiting > 0 && waiting > l.maxWaiting {
		return ErrBusy
	}
	if present == nil {
		l.slots <- struct{}{}
		return nil
	}
	began := time.Now()
	left, done := make(chan struct{}), make(chan struct{})
	defer close(done)
	go watchClient(present, left, done) // a select that woke up to look would lose its place in the line
	select {
	case l.slots <- struct{}{}:
	case <-left:
		return errLeft
	}
	if time.Since(began) >= presenceInterval && !present() {
		l.leave()
		return errLeft
	}
	return nil
}

func (l *hashLine) leave() { <-l.slots }

// watchClient closes left when the client is no longer present, unless done is closed first.
func watchClient(present func() bool, left chan<- struct{}, done <-chan struct{}) {
	tick := time.NewTicker(presenceInterval)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		if !present() {
			close(left)
			return
		}
	}
}
