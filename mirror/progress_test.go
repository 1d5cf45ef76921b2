package mirror

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/stream"
)

// largeChunks is a log whose records have ten messages in 1 MiB.
type largeChunks struct{ *memLog }

func (l largeChunks) Stats() stream.Stats {
	return stream.Stats{Messages: 10 * uint64(len(l.records)), Bytes: int64(len(l.records)) << 20}
}

// A stream's mirror is far behind by its bytes, and its lag is shown in messages.
func TestProgress_OfAStream(t *testing.T) {
	log := largeChunks{&memLog{first: 1, records: make([]logRecord, 100)}}
	l := LeadStream(newCore(1, 1), log, 1, &meta.Placement{Epoch: 1, Leader: 1, InSync: meta.Nodes(1), Target: meta.Nodes(1, 2), Min: 1})
	l.Join(0, 2, 1, &Want{Epoch: 1, Join: 1, First: 1, End: 1}, new(Effects))
	l.Synced(0, 2, 1, Place{Next: 26}, new(Effects))
	if got, want := l.Progress()[0], (Progress{Node: 2, Behind: 750, Syncing: true}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// The checks before a rolling restart must not rely on a mirror whose backlog is still on a slow link.
func TestProgress_OfABacklogOnItsWay(t *testing.T) {
	b := newLeaderFixture(policy.Quorum, meta.Nodes(1), 200)
	b.follow(t, 1)
	var p Part
	var sent Place
	for b.Behind(2) {
		sent, _ = b.Part(nil, 2, 30, 1<<20, &p)
		behind := b.Progress()[0].Behind
		if behind < 200 && !b.Partial(2) {
			t.Errorf("a mirror that has acknowledged nothing lacks only %d messages", behind)
		}
	}
	b.Synced(0, 2, 1, sent, &b.fx)
	if b.Partial(2) || b.Progress()[0].Behind != 0 {
		t.Errorf("a mirror that has everything is partial, or behind: %+v", b.Progress())
	}
}
