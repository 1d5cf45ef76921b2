package retained

import (
	"sync"
	"sync/atomic"
	"time"
)

// tableCatchUp makes reads wait while another node has yet to complete its first round after a start or
// an interruption.
type tableCatchUp struct {
	done atomic.Pointer[chan struct{}] // closed when pending becomes empty; nil while it is

	mu      sync.Mutex
	pending map[string]bool // guarded by mu: by node ID
	timeout *time.Timer     // guarded by mu
	since   time.Time       // guarded by mu
}

func (u *tableCatchUp) begin(node string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pending == nil {
		u.pending, u.timeout = map[string]bool{}, time.AfterFunc(catchUpTimeout, u.endAll)
		u.since = time.Now()
		u.done.Store(new(make(chan struct{})))
	}
	u.pending[node] = true
}

// progress extends the wait, because a node is sending.
func (u *tableCatchUp) progress(node string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pending[node] {
		u.timeout.Reset(min(catchUpTimeout, maxCatchUp-time.Since(u.since)))
	}
}

func (u *tableCatchUp) end(node string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.pending, node)
	if len(u.pending) == 0 {
		u.release()
	}
}

func (u *tableCatchUp) endAll() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.release()
}

// release ends the waits. REQUIRES mu.
func (u *tableCatchUp) release() {
	if u.pending != nil {
		u.pending = nil
		u.timeout.Stop()
		close(*u.done.Swap(nil))
	}
}

// awaitCurrent activates the table, and waits until it has what the live nodes have, or until
// that times out.
func (x *Table) awaitCurrent() {
	x.activate()
	if done := x.catchUp.done.Load(); done != nil {
		select {
		case <-*done:
		case <-x.node.Context().Done():
		}
	}
}
