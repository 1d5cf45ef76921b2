package timeseries

import (
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	"amqpd/internal/broker"
	"amqpd/internal/plumbing/kv"
	"amqpd/mgmt/nodes"
)

// If more queues changed than one save takes, the objects' gap starts at the time up to
// which the file is complete, which is earlier than the gap of the totals.
func TestArchive_SavesInBoundedBatches(t *testing.T) {
	b, err := broker.Open(broker.Options{DataDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Stop(t.Context())
	all, db := nodes.New(b), kv.New(filepath.Join(t.TempDir(), "rates.db"), kv.Options{})
	defer all.Stop()
	defer db.Close()
	weekDB := kv.New(filepath.Join(t.TempDir(), "week.db"), kv.Options{})
	defer weekDB.Close()
	const start = 1_800_000_000
	now := int64(start)
	open := func() (*Sampler, *Archive) {
		s := NewSampler(all, func() int64 { return now * 1000 }, slog.New(slog.DiscardHandler))
		return s, s.Restore(db, weekDB, b.ID())
	}
	s, a := open()
	now += Interval
	for id := range uint64(2 * saveObjects) {
		a.queueChanged(all.Definitions(), id, s.queues.update(s.basic, id, now, []Reading{{Ready, 1}}))
	}
	s.Sample(now)
	a.Save()
	saved := 0
	if err := db.Ascend(nil, func(key, _ []byte) bool {
		if string(key[:1]) == queuePrefix {
			saved++
		}
		return true
	}); err != nil || saved != saveObjects {
		t.Errorf("%d queues were saved (%v), want %d", saved, err, saveObjects)
	}
	now += Interval
	s, _ = open()
	if want := (gaps{{start + Interval, now + Interval}}); !slices.Equal(s.totalGaps, want) {
		t.Errorf("gaps of the totals are %v, want %v", s.totalGaps, want)
	}
	if want := (gaps{{start, now + Interval}}); !slices.Equal(s.objectGaps, want) {
		t.Errorf("gaps of objects are %v, want %v", s.objectGaps, want)
	}
}
