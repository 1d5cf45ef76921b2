package store

import (
	"bytes"
	"container/heap"
	"fmt"

	"amqpd/internal/plumbing/varint"
)

// runReader reads definitions in key order, from a run or from a list in memory.
type runReader struct {
	b    *blockReader // positioned at the run; nil when reading list
	list []Change
	age  int // 0 for the newest source

	left int // pairs left in the current block
	d    varint.Reader

	key, value []byte // the current pair, valid until next; value is nil if the key is deleted
}

// next advances to the next pair and reports whether there is one.
func (r *runReader) next() (bool, error) {
	if r.b == nil {
		if len(r.list) == 0 {
			return false, nil
		}
		r.key, r.value = append(r.key[:0], r.list[0].Key...), r.list[0].Value
		r.list = r.list[1:]
		return true, nil
	}
	for r.left == 0 {
		if ok, err := r.b.next(); err != nil || !ok {
			return false, err
		}
		if r.b.typ == blockDefinitions {
			r.d = varint.NewReader(r.b.payload)
			r.left = r.d.Count(2)
		}
	}
	r.left--
	r.key, r.value = readDefinition(&r.d)
	if r.d.Failed() {
		return false, fmt.Errorf("%s before %d: %w: %w", r.b.name, r.b.off, ErrCorrupt, errPayload)
	}
	return true, nil
}

// mergedRuns is a heap of readers, ordered by key and then by age, newest first.
type mergedRuns []*runReader

func (m mergedRuns) Len() int { return len(m) }

func (m mergedRuns) Less(i, j int) bool {
	if order := bytes.Compare(m[i].key, m[j].key); order != 0 {
		return order < 0
	}
	return m[i].age < m[j].age
}

func (m mergedRuns) Swap(i, j int) { m[i], m[j] = m[j], m[i] }

func (m *mergedRuns) Push(any) { panic("BUG: nothing is added to merged runs") }

func (m *mergedRuns) Pop() any {
	last := len(*m) - 1
	r := (*m)[last]
	*m = (*m)[:last]
	return r
}

// each calls f once for every key, in order, with the value from the newest source, or nil if the key
// is deleted. The arguments are valid only during the call.
func (m mergedRuns) each(f func(key, value []byte) error) error {
	some := m[:0]
	for _, r := range m {
		ok, err := r.next()
		if err != nil {
			return err
		}
		if ok {
			some = append(some, r)
		}
	}
	heap.Init(&some)
	var last []byte
	for started := false; len(some) > 0; started = true {
		r := some[0]
		if !started || !bytes.Equal(r.key, last) {
			if err := f(r.key, r.value); err != nil {
				return err
			}
			last = append(last[:0], r.key...)
		}
		ok, err := r.next()
		switch {
		case err != nil:
			return err
		case ok:
			heap.Fix(&some, 0)
		default:
			heap.Pop(&some)
		}
	}
	return nil
}

// pairs calls f with every key that is not deleted, in order. The value is valid only during the call.
func (m mergedRuns) pairs(f func(key string, value []byte) error) error {
	return m.each(func(key, value []byte) error {
		if value == nil {
			return nil
		}
		return f(string(key), value)
	})
}
