package auth

import (
	"sync"

	"amqpd/internal/plumbing/budget"
)

const (
	// A memo holds at most memoBytes, and at most 1/memoShare of the memory limit.
	memoBytes = 16 << 20
	memoShare = 64
	// entryBytes is the approximate size of an entry without its text and its result.
	entryBytes = 80
)

// memo remembers the results of one function of a text, in bounded memory. The zero value is empty. It is safe for concurrent use.
type memo[V any] struct {
	mu      sync.RWMutex
	entries map[string]memoEntry[V]
	bytes   int // of all entries
}

type memoEntry[V any] struct {
	result V
	bytes  int
}

// get returns the result of compute, which also reports the approximate size of that result. Every call must pass the same function.
func (m *memo[V]) get(text string, compute func(text string) (result V, bytes int)) V {
	m.mu.RLock()
	entry, known := m.entries[text]
	m.mu.RUnlock()
	if known {
		return entry.result
	}
	result, bytes := compute(text)
	m.put(text, memoEntry[V]{result, entryBytes + len(text) + bytes})
	return result
}

// put makes room by dropping arbitrary entries. Clients often take turns, so dropping the oldest entry, or all of them, would make
// every lookup miss as soon as there is one text too many.
func (m *memo[V]) put(text string, entry memoEntry[V]) {
	most := budget.Fit(memoBytes, memoShare)
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, known := m.entries[text]; known || entry.bytes > most {
		return
	}
	for other, dropped := range m.entries {
		if m.bytes+entry.bytes <= most {
			break
		}
		delete(m.entries, other)
		m.bytes -= dropped.bytes
	}
	if m.entries == nil {
		m.entries = map[string]memoEntry[V]{}
	}
	m.entries[text] = entry
	m.bytes += entry.bytes
}
