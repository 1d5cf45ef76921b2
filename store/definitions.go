package store

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Change is one change of the definitions. A nil Value deletes the key.
type Change struct {
	Key   string
	Value []byte
}

// definitions is the map of metadata. A change is a record of the log, so that it shares the
// sync of everything else. Before a checkpoint lets go of the log, what is durable is folded
// into a table with the LSN that it reaches.
type definitions struct {
	table definitionsTable // guarded by folding

	mu      sync.Mutex // held around the append, so pending is in log order; before the log's lock
	pending []pendingChanges
	octets  int        // of pending, about
	folding sync.Mutex // one fold at a time; before mu
}

// pendingChanges is one record that is not folded yet.
type pendingChanges struct {
	lsn     LSN // behind the record
	changes []Change
	octets  int
}

// foldAt is how many bytes of changes may be pending between two checkpoints. It bounds what a
// node that is given very many definitions at once has in memory, and what its stop has to write.
const foldAt = 8 << 20

// write appends changes and returns the position behind them.
func (d *definitions) write(log *appendLog, cs []Change) LSN {
	size := binary.MaxVarintLen32
	for _, c := range cs {
		size += len(c.Key) + len(c.Value) + 2*binary.MaxVarintLen32
	}
	payload := appendDefinitions(make([]byte, 0, size), cs)
	kept, own := make([]Change, len(cs)), decoder{p: payload}
	own.count(2)
	for i := range cs {
		kept[i].Key = cs[i].Key
		_, kept[i].Value = own.definition()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	lsn := log.append(kindDefinitions, payload) // not beyond the record: see fold
	d.add(pendingChanges{lsn: lsn, changes: kept, octets: size})
	return lsn
}

// recovered takes changes that the log has and the table may not.
func (d *definitions) recovered(lsn LSN, cs []Change) {
	size := 0
	for _, c := range cs {
		size += len(c.Key) + len(c.Value)
	}
	d.add(pendingChanges{lsn: lsn, changes: cs, octets: size})
}

func (d *definitions) add(p pendingChanges) {
	d.pending = append(d.pending, p)
	d.octets += p.octets
}

// fold puts the pending changes up to durable into the table. Each is pending under the very
// end of its record: a segment that is durable, and so not replayed once the checkpoint is
// written, must have nothing left to fold.
func (d *definitions) fold(durable LSN) error {
	d.folding.Lock()
	defer d.folding.Unlock()
	d.mu.Lock()
	n := 0
	for n < len(d.pending) && d.pending[n].lsn <= durable {
		n++
	}
	part := d.pending[:n:n]
	d.mu.Unlock()
	reach := d.table.position()
	if n > 0 {
		reach = part[n-1].lsn
	} else if d.table.whole() {
		return nil
	}
	if err := d.table.apply(latest(part), reach); err != nil {
		return fmt.Errorf("folding definitions: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range part {
		d.octets -= p.octets
	}
	d.pending = slices.Delete(d.pending, 0, n)
	return nil
}

// each calls f with all pairs that are folded, in the order of their keys. Folds may go on meanwhile: they
// add to the file behind what is read here, or put another in its place.
func (d *definitions) each(f func(key string, value []byte) error) error {
	d.folding.Lock()
	runs, done, err := d.table.open(d.table.sound())
	d.folding.Unlock()
	if err != nil {
		return err
	}
	defer done()
	return runs.pairs(f)
}

// latest gives the last change of each key, in the order of keys.
func latest(part []pendingChanges) []Change {
	var cs []Change
	for _, p := range part {
		cs = append(cs, p.changes...)
	}
	slices.SortStableFunc(cs, func(a, b Change) int { return strings.Compare(a.Key, b.Key) })
	n := 0
	for i := range cs {
		if i+1 == len(cs) || cs[i].Key != cs[i+1].Key {
			cs[n] = cs[i]
			n++
		}
	}
	return cs[:n]
}

// waiting is how many records are not folded, and their bytes.
func (d *definitions) waiting() (records, octets int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.pending), d.octets
}
