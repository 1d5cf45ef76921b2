package consume

import (
	"sync"

	"amqpd/internal/plumbing/linkedlist"
)

// Line holds the consumers that wait for room under a shared limit, in the order in which they were refused. So an
// acknowledgement wakes only as many as it has made room for. The zero value is empty, and it is safe for concurrent use.
//
// Both sides test for room under the line's lock. So no wake-up is lost, if whoever makes room calls Serve afterwards.
type Line[C any] struct {
	mu      sync.Mutex
	waiting linkedlist.List[*Place[C]]
}

// Place is a consumer's place in a Line.
type Place[C any] struct {
	link     linkedlist.Link[*Place[C]]
	consumer C
}

// Admit returns the result of reserve, and puts the consumer in line if that is false.
func (l *Line[C]) Admit(p *Place[C], consumer C, reserve func() bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if reserve() {
		return true
	}
	p.consumer = consumer
	l.waiting.Append(&p.link, p)
	return false
}

// Leave takes a consumer out of the line, if it is there.
func (l *Line[C]) Leave(p *Place[C]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting.Remove(&p.link)
}

// Serve takes consumers from the front while there is room, and calls wake for each without the lock.
func (l *Line[C]) Serve(hasRoom func() bool, wake func(C)) {
	l.mu.Lock()
	for left := l.waiting.Len(); left > 0 && l.waiting.Len() > 0 && hasRoom(); left-- {
		p := l.waiting.First()
		l.waiting.Remove(&p.link)
		consumer := p.consumer
		l.mu.Unlock()
		wake(consumer)
		l.mu.Lock()
	}
	l.mu.Unlock()
}
