package stream

import (
	"bytes"
	"errors"
	"testing"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/rollback"
	"amqpd/store"
)

func TestLaterRelease_RecordInTheTail(t *testing.T) {
	record := (&draft{kind: kindCount, position: 1}).appendFront(nil)
	if _, err := ParseRecord(record); !errors.Is(err, rollback.ErrLaterRelease) {
		t.Errorf("from another node: %v", err)
	}
	n := start(t, disk.NewMemoryFS(), Options{})
	n.store.Enqueue(1, []store.Entry{{Seq: 1, Pos: n.store.PutDurable(record, nil, nil), Size: uint32(len(record))}})
	for range 2 { // the first start must leave the record
		n = n.restart(1)
		if !errors.Is(n.failure(), rollback.ErrLaterRelease) || len(n.lost) > 0 {
			t.Errorf("the failure is %v, and %v have lost messages", n.failure(), n.lost)
		}
	}
}

func TestLaterRelease_RecordInASegment(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		n := start(t, fsys, o)
		threeSegments(n)
		n.stop()
		var written []byte
		damage(fsys, 1, func(b []byte) []byte {
			r := Record(b[headSize(b):])
			for r.kind() != kindChunk {
				r = r[r.size():]
			}
			r[atKind] = byte(kindCount)
			be.PutUint32(r[atFrontSum:], checksum(r[atSize:r.frontSize()]))
			written = bytes.Clone(b)
			return b
		})
		n = n.restart(1)
		reader := n.single(1).Read(10)
		defer reader.Done()
		if _, err := reader.Next(); !errors.Is(errors.Join(n.failure(), err), rollback.ErrLaterRelease) { // recovery may meet it first
			t.Errorf("reading it: %v", err)
		}
		if !bytes.Equal(fsys.Content(segmentFiles(fsys)[1]), written) {
			t.Error("the segment has changed")
		}
	})
}
