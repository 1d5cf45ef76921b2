// Package linkedlist is a doubly linked list whose links are fields of its elements. So adding an element does not
// allocate, and removing one of thousands takes constant time and keeps the order.
package linkedlist

// Link is an element's place in a List. It serves only one list, and must not be copied while it is listed.
type Link[T any] struct {
	prev, next *Link[T] // they form a ring; nil unless it is listed
	value      T
}

// List is an ordered list. The zero value is empty. It is not safe for concurrent use.
type List[T any] struct {
	first *Link[T]
	count int
}

func (l *List[T]) Len() int { return l.count }

// First returns the first element of a list that is not empty.
func (l *List[T]) First() T { return l.first.value }

// Append adds value at the end. If its link is listed already, it keeps its place.
func (l *List[T]) Append(link *Link[T], value T) {
	if link.next != nil {
		return
	}
	link.value = value
	l.count++
	if l.first == nil {
		l.first, link.prev, link.next = link, link, link
		return
	}
	link.prev, link.next = l.first.prev, l.first
	link.prev.next, link.next.prev = link, link
}

// MoveToFront makes value the first element, whether or not it was listed.
func (l *List[T]) MoveToFront(link *Link[T], value T) {
	l.Remove(link)
	l.Append(link, value)
	l.first = link
}

// Rotate moves the first element, if there is one, to the end.
func (l *List[T]) Rotate() {
	if l.first != nil {
		l.first = l.first.next
	}
}

// Remove removes an element if it is listed.
func (l *List[T]) Remove(link *Link[T]) {
	if link.next == nil {
		return
	}
	l.count--
	link.prev.next, link.next.prev = link.next, link.prev
	if l.count == 0 {
		l.first = nil
	} else if l.first == link {
		l.first = link.next
	}
	*link = Link[T]{}
}

// All yields the elements in order. The only change allowed meanwhile is to remove the one that was just yielded.
func (l *List[T]) All(yield func(T) bool) {
	link := l.first
	for range l.count {
		next := link.next
		if !yield(link.value) {
			return
		}
		link = next
	}
}
