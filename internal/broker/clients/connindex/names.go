package connindex

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/google/btree"
)

// Names holds the open connections. Behind a proxy, several can have the same name. The zero value is ready, and it is
// safe for concurrent use.
type Names[C comparable] struct {
	mu     sync.Mutex
	byName map[string][]*entry[C]
	sorted *btree.BTreeG[*entry[C]]
	added  uint64
}

type entry[C comparable] struct {
	vhost, name string
	number      uint64 // ascends from 1 in the order of Add
	conn        C
}

func (e *entry[C]) less(other *entry[C]) bool {
	return cmp.Or(strings.Compare(e.vhost, other.vhost), strings.Compare(e.name, other.name), cmp.Compare(e.number, other.number)) < 0
}

const (
	treeDegree = 16
	allStep    = 64 // connections that All reads with one lock
)

// Add lists a connection.
func (n *Names[C]) Add(vhost, name string, conn C) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sorted == nil {
		n.byName, n.sorted = map[string][]*entry[C]{}, btree.NewG(treeDegree, (*entry[C]).less)
	}
	n.added++
	e := &entry[C]{vhost, name, n.added, conn}
	n.byName[name] = append(n.byName[name], e)
	n.sorted.ReplaceOrInsert(e)
}

// Remove removes a connection if it is listed.
func (n *Names[C]) Remove(name string, conn C) {
	n.mu.Lock()
	defer n.mu.Unlock()
	list := n.byName[name]
	i := slices.IndexFunc(list, func(e *entry[C]) bool { return e.conn == conn })
	if i < 0 {
		return
	}
	n.sorted.Delete(list[i])
	if len(list) == 1 {
		delete(n.byName, name)
	} else {
		n.byName[name] = slices.Delete(list, i, i+1)
	}
}

// Find returns the newest connection with a name, or the zero value.
func (n *Names[C]) Find(name string) (conn C) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if list := n.byName[name]; list != nil {
		return list[len(list)-1].conn
	}
	return conn
}

// All yields the connections by virtual host and name, with no lock held. One that stays open comes exactly once.
func (n *Names[C]) All(yield func(C) bool) {
	step := n.after(new(entry[C]), nil)
	for len(step) > 0 {
		for _, e := range step {
			if !yield(e.conn) {
				return
			}
		}
		step = n.after(step[len(step)-1], step[:0])
	}
}

// after fills an empty list with up to allStep entries that follow last.
func (n *Names[C]) after(last *entry[C], list []*entry[C]) []*entry[C] {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sorted == nil {
		return nil
	}
	n.sorted.AscendGreaterOrEqual(last, func(e *entry[C]) bool {
		if e != last {
			list = append(list, e)
		}
		return len(list) < allStep
	})
	return list
}
