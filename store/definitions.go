package store

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"

	"amqpd/internal/plumbing/varint"
)

// Change is a change to one key of the definitions. A nil Value deletes the key.
type Change struct {
	Key   string
	Value []byte
}

// definitions is the key-value store for metadata. A change is a log record, so it shares a sync with
// other writes. Before a checkpoint releases part of the log, the durable changes are folded (merged)
// into the table, along with the LSN that they cover.
type definitions struct {
	table definitionsTable // guarded by folding

	mu      sync.Mutex // held during the append to keep pending in log order; taken before the log's lock
	pending []pendingChanges
	bytes   int        // approximate size of pending
	folding sync.Mutex // serializes folds; taken before mu
}

// pendingChanges is a definitions record that has not been folded yet.
type pendingChanges struct {
	lsn     LSN // end of the record
	changes []Change
	bytes   int
}

// foldAt is the size of pending changes that triggers a fold between checkpoints. It bounds the memory
// used by a bulk import, and the amount to write at shutdown.
const foldAt = 8 << 20

// write appends cs to the log and returns the LSN of the end of the record.
func (d *definitions) write(log *appendLog, cs []Change) LSN {
	size := binary.MaxVarintLen32
	for _, c := range cs {
		size += len(c.Key) + len(c.Value) + 2*binary.MaxVarintLen32
	}
	payload := appendDefinitions(make([]byte, 0, size), cs)
	kept, own := make([]Change, len(cs)), varint.NewReader(payload)
	own.Count(2)
	for i := range cs {
		kept[i].Key = cs[i].Key
		_, kept[i].Value = readDefinition(&own)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	lsn := log.append(kindDefinitions, payload) // must be the exact end of the record; see fold
	d.add(pendingChanges{lsn: lsn, changes: kept, bytes: size})
	return lsn
}

// recovered queues changes that are in the log but may be missing from the table.
func (d *definitions) recovered(lsn LSN, cs []Change) {
	size := 0
	for _, c := range cs {
		size += len(c.Key) + len(c.Value)
	}
	d.add(pendingChanges{lsn: lsn, changes: cs, bytes: size})
}

func (d *definitions) add(p pendingChanges) {
	d.pending = append(d.pending, p)
	d.bytes += p.bytes
}

// fold writes the pending changes up to durable to the table. Each change is keyed by the exact end of
// its record, because a durable segment is not replayed after the next checkpoint and so must have
// nothing left to fold.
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
	} else if d.table.intact() {
		return nil
	}
	if err := d.table.apply(latest(part), reach); err != nil {
		return fmt.Errorf("folding definitions: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range part {
		d.bytes -= p.bytes
	}
	d.pending = slices.Delete(d.pending, 0, n)
	return nil
}

// each calls f with every folded pair, in key order. Concurrent folds are safe: they append beyond the
// part being read, or replace the file.
func (d *definitions) each(f func(key string, value []byte) error) error {
	d.folding.Lock()
	runs, done, err := d.table.open(d.table.best())
	d.folding.Unlock()
	if err != nil {
		return err
	}
	defer done()
	return runs.pairs(f)
}

// latest returns the last change to each key, in key order.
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

// waiting returns the number and size of the records that have not been folded.
func (d *definitions) waiting() (records, bytes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.pending), d.bytes
}
