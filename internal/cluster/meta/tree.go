package meta

import (
	"iter"

	"github.com/google/btree"
)

// degree is the B-tree degree: nodes hold 16 to 31 items. A change copies one node per level, so small
// nodes create less garbage. A million items give a depth of 5.
const degree = 16

// owner is a token that permits modifying a tree in place. Each transaction has its own. A tree with
// an older owner is shared with published views, and is cloned before it is modified.
type owner struct{ _ byte } // not zero-sized, so that each owner has a distinct address

// tree is a persistent ordered set. Copying the struct yields an independent tree that shares all
// nodes.
//
// A tree that is reachable from a View never changes, because every modification goes through own,
// which clones once per owner. Any number of goroutines may clone the same tree; imports do so
// concurrently with the writer.
type tree[T any] struct {
	items sortedSet[T]
	owner *owner
}

// sortedSet hides the B-tree's type from the compiler. Go compiles the methods of a generic type again
// in every package that reaches it through fields, even private ones (go.dev/issue/56718), and most of
// the broker reaches a View. Only newTree may name the implementation.
type sortedSet[T any] interface {
	Get(key T) (T, bool)
	Max() (T, bool)
	Len() int
	ReplaceOrInsert(item T) (T, bool)
	Delete(item T) (T, bool)
	Ascend(visit btree.ItemIteratorG[T])
	AscendGreaterOrEqual(pivot T, visit btree.ItemIteratorG[T])
	clone() sortedSet[T]
}

type btreeSet[T any] struct{ *btree.BTreeG[T] }

func (s btreeSet[T]) clone() sortedSet[T] {
	items := *s.BTreeG // Clone modifies its receiver, so clone a copy
	return btreeSet[T]{items.Clone()}
}

// newTree returns an empty tree. It has no free list, which would waste memory in each of many small
// trees, and could never hold nodes that a View still uses.
func newTree[T any](less btree.LessFunc[T]) tree[T] {
	return tree[T]{items: btreeSet[T]{btree.NewWithFreeListG(degree, less, btree.NewFreeListG[T](0))}}
}

func (t *tree[T]) own(o *owner) {
	if t.owner != o {
		t.items = t.items.clone()
		t.owner = o
	}
}

// put inserts item or replaces an equal one, and reports whether it replaced one.
func (t *tree[T]) put(o *owner, item T) (replaced bool) {
	t.own(o)
	_, replaced = t.items.ReplaceOrInsert(item)
	return replaced
}

func (t *tree[T]) remove(o *owner, item T) {
	t.own(o)
	t.items.Delete(item)
}

// from iterates in order over the items that are not less than pivot.
func (t tree[T]) from(pivot T) iter.Seq[T] {
	return func(yield func(T) bool) { t.items.AscendGreaterOrEqual(pivot, yield) }
}

func (t tree[T]) all() iter.Seq[T] {
	return func(yield func(T) bool) { t.items.Ascend(yield) }
}

// entry is an item of an index.
type entry[V any] struct {
	key   string
	value V
}

// index is a tree of values keyed by name.
type index[V any] struct{ tree tree[entry[V]] }

func newIndex[V any]() index[V] {
	return index[V]{newTree(func(a, b entry[V]) bool { return a.key < b.key })}
}

func (x *index[V]) get(key string) (V, bool) {
	e, ok := x.tree.items.Get(entry[V]{key: key})
	return e.value, ok
}

func (x *index[V]) put(o *owner, key string, value V) (replaced bool) {
	return x.tree.put(o, entry[V]{key, value})
}

func (x *index[V]) remove(o *owner, key string) { x.tree.remove(o, entry[V]{key: key}) }

func (x *index[V]) len() int { return x.tree.items.Len() }

// all iterates over the values in key order.
func (x index[V]) all() iter.Seq[V] { return x.from("") }

// from iterates over the values whose keys are not less than key.
func (x index[V]) from(key string) iter.Seq[V] {
	return func(yield func(V) bool) {
		x.tree.items.AscendGreaterOrEqual(entry[V]{key: key}, func(e entry[V]) bool {
			return yield(e.value)
		})
	}
}
