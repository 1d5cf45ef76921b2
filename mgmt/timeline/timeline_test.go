package timeline

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/internal/api/audit"
	"amqpd/internal/plumbing/kv"
)

var (
	midnight      = time.Date(2026, 1, 31, 0, 0, 0, 0, time.UTC)
	administrator = &Viewer{Administrator: true}
)

func second(n int) time.Time { return midnight.Add(time.Duration(n) * time.Second) }

func newTrail(t testing.TB) *audit.Trail {
	db := kv.New(filepath.Join(t.TempDir(), "audit.db"), kv.Options{})
	t.Cleanup(db.Close)
	return audit.New(db)
}

// act adds a line of the audit log.
func act(trail *audit.Trail, at time.Time, action, object string, more ...any) {
	line := slog.NewRecord(at, slog.LevelInfo, "audit", 0)
	line.Add("action", action, "outcome", "done", "object", object, "user", "ann", "via", "http", "vhost", "/")
	line.Add(more...)
	_ = trail.Handle(context.Background(), line)
}

func finding(queue, severity string) Finding {
	return Finding{
		ID: queue, Code: "no_consumers", Subject: "queue", Severity: severity, Vhost: "/", Name: queue,
		Words: func() (full, public Words) {
			return Words{"No consumers", "It was bob."}, Words{Summary: "No consumers"}
		},
	}
}

// all pages through the timeline of some trails.
func all(t testing.TB, q Query, v *Viewer, trails ...*audit.Trail) (events []Event) {
	q.To = math.MaxInt64
	for {
		var parts []Part
		for i, trail := range trails {
			parts = append(parts, Read(t.Context(), trail, fmt.Sprint("node-", i), &q, v))
		}
		page, cursor := Merge(parts, &q)
		events = append(events, page...)
		if cursor == "" {
			return events
		}
		next, valid := ParsePosition(cursor)
		if !valid || len(page) > q.Limit || next == q.Before {
			t.Fatalf("%d events, and the cursor %q", len(page), cursor)
		}
		q.Before = next
	}
}

// wantStory compares the seconds and the texts of events, oldest first.
func wantStory(t *testing.T, events []Event, want ...string) {
	t.Helper()
	var got []string
	for _, e := range slices.Backward(events) {
		got = append(got, fmt.Sprint((e.Timestamp-midnight.UnixMilli())/1000, " ", e.Text))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestMerge_ShowsEachEventOnceWhateverThePageSize(t *testing.T) {
	trails := []*audit.Trail{newTrail(t), newTrail(t), newTrail(t)}
	const rounds = 30
	for lag, trail := range trails {
		recorder := NewRecorder(trail, second(-100))
		for i := range rounds {
			at := 20*i + 2*lag
			recorder.Record(&Check{At: second(at), Findings: []Finding{finding("a", warning), finding("b", warning)}})
			recorder.Record(&Check{At: second(at + 10)})
			act(trail, second(at), "queue.purge", "a", "detail", "messages=1")
			act(trail, second(60*i+lag), "failover.down", "other", "via", "node")
		}
	}
	whole := all(t, Query{Limit: 1000}, administrator, trails...)
	if want := rounds * (4 + len(trails) + 1); len(whole) != want {
		t.Fatalf("%d events, want %d", len(whole), want)
	}
	for _, limit := range []int{1, 2, 7, 50} {
		paged := all(t, Query{Limit: limit}, administrator, trails...)
		if !slices.EqualFunc(paged, whole, func(a, b Event) bool { return a.ID == b.ID }) {
			t.Errorf("pages of %d have %d events instead of %d", limit, len(paged), len(whole))
		}
	}
	late := all(t, Query{Limit: 10, From: second(20*rounds - 9).UnixMilli(), Kinds: []string{"finding"}}, administrator, trails...)
	wantStory(t, late) // the period has only copies of an earlier event
}

func TestRecorder_BeginningRiseAndEnd(t *testing.T) {
	trail := newTrail(t)
	recorder := NewRecorder(trail, second(0))
	recorder.Record(&Check{At: second(5), Findings: []Finding{finding("q", info)}})
	recorder.Record(&Check{At: second(10), Findings: []Finding{finding("q", warning)}})
	recorder.Record(&Check{At: second(15), Findings: []Finding{finding("q", info)}})
	recorder.Record(&Check{At: second(20), Partial: true})
	recorder.Record(&Check{At: second(165)})
	wantStory(t, all(t, Query{Limit: 10, NoRoutine: true}, administrator, trail),
		"10 Queue “q”: No consumers.", "165 Queue “q”: “No consumers” ended after 2 min 40 s.")
}

func TestRecorder_AfterACrash(t *testing.T) {
	alarm := Finding{
		ID: "alarm", Code: "memory_alarm", Subject: "node", Severity: critical, Node: "n", IsOwn: true,
		Words: func() (full, public Words) { return Words{Summary: "Alarm"}, Words{Summary: "Alarm"} },
	}
	before := []string{"1 Alarm.", "1 Queue “gone”: No consumers.", "1 Queue “stays”: No consumers.",
		"50 Node n crashed: it ended without shutting down.", "50 “Alarm” ended after 49 s, when the node went down."}
	for name, row := range map[string]struct {
		peer time.Time
		more []string
	}{
		"alone":          {more: []string{"1000 Queue “gone”: “No consumers” ended while the node was down.", "1005 Queue “new”: No consumers."}},
		"with a witness": {peer: second(0)},
	} {
		t.Run(name, func(t *testing.T) {
			trail := newTrail(t)
			NewRecorder(trail, second(0)).Record(&Check{At: second(1), Findings: []Finding{alarm, finding("gone", warning), finding("stays", warning)}})
			trail.Observe(audit.Record{Time: second(50), Action: "node.crash", Node: "n"})
			recorder, now := NewRecorder(trail, second(1000)), []Finding{finding("stays", warning), finding("new", warning)}
			recorder.Record(&Check{At: second(1001), OldestPeer: row.peer}) // the rules need a moment
			recorder.Record(&Check{At: second(1005), OldestPeer: row.peer, Findings: now})
			recorder.Record(&Check{At: second(1035), OldestPeer: row.peer, Findings: now})
			wantStory(t, all(t, Query{Limit: 10}, administrator, trail), slices.Concat(before, row.more)...)
			if since := recorder.Inherited(); len(since) != 1 || since["stays"] != second(1).UnixMilli() {
				t.Errorf("inherited are %v", since)
			}
			if open := NewRecorder(trail, second(2000)).open; len(open) != 2 {
				t.Errorf("open are %v", open)
			}
		})
	}
}

// A crash does not bring a deleted queue back.
func TestRecorder_ADeletionDoesNotEnd(t *testing.T) {
	trail := newTrail(t)
	deleted := Finding{
		ID: "gone", Code: "queue_deleted", Subject: "queue", Severity: warning, Name: "q", Node: "n", IsOwn: true,
		Words: func() (full, public Words) { return Words{Summary: "Deleted"}, Words{Summary: "Deleted"} },
	}
	NewRecorder(trail, second(0)).Record(&Check{At: second(1), Findings: []Finding{deleted}})
	trail.Observe(audit.Record{Time: second(50), Action: "node.crash", Node: "n"})
	NewRecorder(trail, second(100))
	wantStory(t, all(t, Query{Limit: 10}, administrator, trail), "1 Queue “q”: Deleted.", "50 Node n crashed: it ended without shutting down.")
}

func TestRead_Filters(t *testing.T) {
	trail := newTrail(t)
	act(trail, second(1), "queue.purge", "orders", "detail", "messages=1200")
	act(trail, second(2), "policy.put", "cap", "detail", `pattern="^ord" apply-to=all priority=0 definition={"max-length":5}`)
	act(trail, second(3), "binding.put", "x", "detail", `queue="orders" key="a b"`)
	act(trail, second(4), "queue.delete", "other", "vhost", "shop")
	act(trail, second(5), "login", "eve", "outcome", "refused", "vhost", "")
	act(trail, second(6), "failover.down", "n2", "vhost", "", "via", "node")
	for want, q := range map[string]Query{
		"binding.put policy.put queue.purge": {Queue: "orders"},
		"binding.put":                        {Exchange: "x"},
		"queue.delete":                       {Vhost: "shop"},
		"failover.down":                      {Node: "n2"},
		"refused.login queue.purge":          {Kinds: []string{"queue", "refused", "-queue.delete"}},
		"failover.down queue.delete policy.put queue.purge": {NoRoutine: true},
	} {
		q.Limit = 2
		var kinds []string
		for _, e := range all(t, q, administrator, trail) {
			kinds = append(kinds, e.Kind)
		}
		if got := strings.Join(kinds, " "); got != want {
			t.Errorf("%+v finds %q, want %q", q, got, want)
		}
	}
}

// BenchmarkRead_FullTrail reads a page from a file in which every class has reached its quota.
func BenchmarkRead_FullTrail(b *testing.B) {
	path := filepath.Join(b.TempDir(), "audit.db")
	trail := audit.New(kv.New(path, kv.Options{}))
	recorder := NewRecorder(trail, midnight)
	for i := range 200_000 {
		act(trail, second(i), "queue.put", fmt.Sprint("amq.gen-", i), "peer", "192.0.2.1:50000", "detail", "type=classic")
		if i%4 == 0 {
			act(trail, second(i), "login", "eve", "outcome", "refused")
			act(trail, second(i), "access", "q", "outcome", "refused")
			recorder.Record(&Check{At: second(i), Findings: []Finding{finding(fmt.Sprint("q", i), warning)}})
		}
	}
	trail.Start()
	trail.Stop(b.Context())
	db := kv.New(path, kv.Options{})
	defer db.Close()
	trail = audit.New(db)
	for name, q := range map[string]Query{"all": {}, "incidents": {NoRoutine: true}, "queue": {Queue: "amq.gen-199999"}} {
		q.To, q.Limit = math.MaxInt64, 1000
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if events, _ := Merge([]Part{Read(b.Context(), trail, "n", &q, administrator)}, &q); len(events) == 0 {
					b.Fatal("no events")
				}
			}
		})
	}
}
