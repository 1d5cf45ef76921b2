package bin

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker/stats/undelivered"
)

func sized(id, vhost string, hour, bytes int64) candidate {
	return candidate{id: id, vhost: vhost, at: hour * time.Hour.Milliseconds(), used: usage{bodies: bytes}}
}

func idsOf(list []candidate) (ids []string) {
	for _, c := range list {
		ids = append(ids, c.id)
	}
	return ids
}

func TestChooseEvicted(t *testing.T) {
	letters := sized("letters", "a", 5, 30)
	letters.isLetters = true
	for _, row := range []struct {
		name string
		all  []candidate
		want []string
	}{
		{"all fit", []candidate{sized("x", "a", 1, 50), sized("y", "a", 1, 50)}, nil},
		{"what cannot fit pushes nothing out", []candidate{sized("old", "a", 1, 90), sized("huge", "a", 2, 101)}, []string{"huge"}},
		{"dead letters go first", []candidate{sized("x", "a", 1, 10), letters, sized("y", "a", 1, 70)}, []string{"letters"}},
		{"the busiest hour loses its smallest", []candidate{
			sized("yesterday", "a", 1, 1), sized("large", "a", 24, 60), sized("small", "a", 24, 10), sized("middle", "a", 24, 35),
		}, []string{"small"}},
		{"the busiest virtual host loses", []candidate{
			sized("quiet", "a", 1, 1), sized("busy 1", "b", 1, 40), sized("busy 2", "b", 1, 60),
		}, []string{"busy 1"}},
		{"among equals the oldest goes", []candidate{sized("new", "a", 2, 60), sized("old", "a", 1, 60)}, []string{"old"}},
	} {
		got := idsOf(chooseEvicted(row.all, Bounds{Disk: 100, Memory: 100}))
		if !slices.Equal(got, row.want) {
			t.Errorf("%s: evicted %q, want %q", row.name, got, row.want)
		}
	}
}

func TestChooseEvicted_ATestSuiteEvictsItself(t *testing.T) {
	all := []candidate{sized("yesterday", "/", 1, 1)}
	for i := range maxRemovals {
		all = append(all, sized(fmt.Sprint(i), "/", 20+int64(i%3), 1000))
	}
	got := idsOf(chooseEvicted(all, Bounds{Disk: 1 << 40, Memory: 1 << 40}))
	if len(got) != evictedAtOnce+1 || slices.Contains(got, "yesterday") {
		t.Errorf("evicted %d removals: %q", len(got), got)
	}
}

// Applications leave queues behind all day, and those may each have more messages than a mistake of the same hour.
func TestCandidates_TemporaryQueuesEvictEachOther(t *testing.T) {
	b := &Bin{removals: map[string]*removal{}, named: map[string]map[string]*removal{}, bounds: Bounds{Disk: 1 << 40, Memory: 1 << 40}}
	keep := func(r Record, bytes int64) { b.count(b.partFor(&r), usage{bodies: bytes}, 1) }
	for i := range maxRemovals {
		keep(Record{ID: fmt.Sprint(i), Reason: api.Deleted}, 1000)
	}
	keep(Record{ID: "purge", Reason: api.Purged}, 1)
	keep(Record{ID: "deletion", Reason: api.Deleted, Durable: true}, 1)
	keep(Record{ID: "vhost", Reason: api.Deleted, InVhost: true}, 1)
	keep(Record{ID: "letters", Reason: api.DeadLetters}, 1)
	evicted := chooseEvicted(b.candidates(0), b.bounds)
	if len(evicted) != evictedAtOnce+4 {
		t.Errorf("evicted %d removals", len(evicted))
	}
	for _, c := range evicted {
		if c.used.bodies == 1 {
			t.Errorf("evicted the %s", c.id)
		}
	}
}

func TestDiskRoom(t *testing.T) {
	for _, row := range []struct{ free, limit, total, want int64 }{
		{free: 600, limit: 100, total: 1000, want: 500},
		{free: 250, limit: 100, total: 1000, want: 150},
		{free: 249, limit: 100, total: 1000, want: 10},
		{free: 105, limit: 100, total: 1000, want: 5},
		{free: 50, limit: 100, total: 1000, want: 0},
		{free: 600, limit: 100, total: 0, want: 500},
	} {
		if got := DiskRoom(row.free, row.limit, row.total); got != row.want {
			t.Errorf("%+v: got %d", row, got)
		}
	}
}

// Whoever adds a way to drop messages must decide whether the bin keeps them.
func TestKeptAs_HasEveryCause(t *testing.T) {
	for cause := range new(undelivered.Drops).All {
		if _, isDecided := keptAs[cause]; !isDecided {
			t.Errorf("keptAs has no row for %s", cause)
		}
	}
}
