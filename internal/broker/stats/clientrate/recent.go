package clientrate

import "sync"

// Recent follows a counter of rare events. The zero value is ready. It is safe for concurrent use.
type Recent struct {
	mu            sync.Mutex
	before, total uint64 // the counter at the start of the window, and now
	rises         []rise // within the window, the oldest first
}

type rise struct {
	at int64
	to uint64
}

// Observe takes a reading of the counter, and returns by how much it has risen within the window.
func (r *Recent) Observe(now int64, total uint64, window int64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if total > r.total {
		r.total, r.rises = total, append(r.rises, rise{now, total})
	}
	for len(r.rises) > 0 && now-r.rises[0].at >= window {
		r.before, r.rises = r.rises[0].to, r.rises[1:]
	}
	return r.total - r.before
}
