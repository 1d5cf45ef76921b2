package retained

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/sessions/lww"
	"amqpd/store"
)

// tableQueue is the store's queue of the table's records. It is neither a queue ID nor a replica's number.
const tableQueue = 1 << 63

// tableLog keeps the table's records as the messages of a hidden queue. So they share the syncs of all
// other data, and need no code of their own for recovery, checksums, compaction or a full disk. The price
// is that a start reads every record, for its key.
type tableLog struct {
	warnedAt atomic.Int64 // when a read that is tried again was last logged, in Unix seconds

	host  Host
	store *store.Store
	// Scratch space, guarded by the lock of the lww.Table.
	entry   [1]store.Entry
	settled [1]store.Range
}

func (l *tableLog) Append(seq uint64, a, b, c []byte) uint64 {
	pos := l.store.PutDurable(a, b, c)
	// Any detail, such as a group, keeps out the releases that would drop the unknown queue.
	l.entry[0] = store.Entry{Seq: seq, Pos: pos, Size: uint32(len(a) + len(b) + len(c)), Group: 1}
	l.store.Enqueue(tableQueue, l.entry[:])
	return uint64(pos)
}

func (l *tableLog) Remove(seq, pos uint64) {
	l.settled[0] = store.Range{From: seq, To: seq}
	l.store.Settle(tableQueue, l.settled[:])
	l.store.Release(store.Pos(pos))
}

func (l *tableLog) Hold(pos uint64) { l.store.Retain(store.Pos(pos), 1) }

func (l *tableLog) Take(pos uint64) ([]byte, error) {
	defer l.store.Release(store.Pos(pos))
	var r store.Reader
	r.Init(l.store)
	defer r.Done()
	record, err := l.read(&r, store.Pos(pos))
	return slices.Clone(record), err
}

// read returns a record as store.Reader.Read does, and logs a failure.
func (l *tableLog) read(r *store.Reader, pos store.Pos) ([]byte, error) {
	record, err := r.Read(pos)
	if err != nil && !store.Lost(err) { // thousands of clients may be retrying
		now := time.Now().Unix()
		if l.warnedAt.Swap(now) == now {
			return nil, err
		}
	}
	if err != nil && l.host.Unreadable(err, slog.String("in", "retained messages and sessions"), slog.Any("position", pos)) {
		return nil, lww.ErrLost
	}
	return record, err
}
