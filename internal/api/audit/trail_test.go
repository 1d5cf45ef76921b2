package audit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/kv"
)

func add(t *Trail, action, outcome, object string, more ...any) {
	slog.New(t).Info("audit", append([]any{"action", action, "outcome", outcome, "object", object}, more...)...)
}

// objects pages through a search and returns the objects of all records.
func objects(t *testing.T, trail *Trail, q Query) (all []string) {
	t.Helper()
	for {
		p := trail.Search(q)
		for _, r := range p.Records {
			all = append(all, r.Object)
		}
		if q.Before = p.Next; p.Next == 0 {
			return all
		}
	}
}

func want(t *testing.T, trail *Trail, q Query, list string) {
	t.Helper()
	if got := strings.Join(objects(t, trail, q), " "); got != list {
		t.Errorf("%+v finds %q, want %q", q, got, list)
	}
}

func open(t testing.TB, path string) *Trail {
	trail := New(kv.New(path, kv.Options{}))
	t.Cleanup(trail.db.Close)
	return trail
}

func write(t testing.TB, trail *Trail) {
	t.Helper()
	if err := trail.write(); err != nil {
		t.Fatal(err)
	}
}

func TestSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trail, begin := open(t, filepath.Join(t.TempDir(), "a.db")), time.Now()
		add(trail, "queue.put", "done", "a", "user", "ann", "vhost", "/")
		time.Sleep(time.Second)
		add(trail, "login", "refused", "b", "user", "bob", "reason", "Wrong Pässword")
		time.Sleep(time.Second)
		write(t, trail) // two records are in the file, two in memory
		add(trail, "queue.delete", "done", "c", "user", "bob", "vhost", "shop", "peer", "10.0.0.7:1")
		add(trail, "user-limit.put", "done", "d", "user", "anna")
		slog.New(trail).Debug("audit", "object", "transient")
		for q, list := range map[Query]string{
			{}: "d c b a", {Limit: 3}: "d c b a", {User: "ann"}: "a", {User: "bob", Outcome: "refused"}: "b", {Vhost: "shop"}: "c",
			{Action: "queue"}: "c a", {Action: "queue.delete"}: "c", {Action: "user"}: "",
			{Text: "PÄSS"}: "b", {Text: "10.0.0.7"}: "c", {Text: "nowhere"}: "",
			{From: begin.Add(time.Second)}: "d c b", {To: begin.Add(time.Second)}: "a",
		} {
			want(t, trail, q, list)
		}
		if p := trail.Search(Query{Limit: 4}); len(p.Records) != 4 || p.Next != 0 || !p.Records[3].Time.Equal(begin) || p.Problem != nil {
			t.Errorf("a page of all records: %+v", p)
		}
	})
}

func TestTrail_SurvivesARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.db")
	for _, name := range []string{"a", "b"} {
		trail := open(t, path)
		add(trail, "user.put", "done", name+"1") // as loading a definitions file does, before the DB may be opened
		trail.Start()
		add(trail, "user.put", "done", name+"2")
		trail.Stop(t.Context())
	}
	want(t, open(t, path), Query{}, "b2 b1 a2 a1")
}

func TestTrail_FloodEvictsOnlyItsOwnClass(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.db")
	for round := range 2 {
		trail := open(t, path)
		trail.quotas = [numClasses]int{1000, 1000, 1000}
		add(trail, "user.put", "done", fmt.Sprint("change", round))
		add(trail, "http.request", "refused", fmt.Sprint("refusal", round))
		for i := range 500 {
			if add(trail, "login", "refused", fmt.Sprint(i)); i%100 == 0 || i > 490 {
				write(t, trail)
			}
			if size := trail.pending[refusedLogin].size; size > 1000 {
				t.Fatalf("%d bytes are pending", size)
			}
		}
		logins := objects(t, trail, Query{Action: "login"})
		if len(logins) != 16 || logins[0] != "499" || logins[15] != "484" || trail.db.Size() > 1000 {
			t.Errorf("%d bytes, with the logins %v", trail.db.Size(), logins)
		}
		trail.db.Close()
	}
	all := slices.DeleteFunc(objects(t, open(t, path), Query{}), func(object string) bool { return len(object) == 3 })
	if got := strings.Join(all, " "); got != "refusal1 change1 refusal0 change0" {
		t.Errorf("left are %s", got)
	}
}

func TestTrail_KeepsRecordsWhileTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		db := kv.New(filepath.Join(t.TempDir(), "a.db"), kv.Options{MayWrite: func() error {
			if full.Load() {
				return errors.New("no space")
			}
			return nil
		}})
		trail := New(db)
		trail.Start()
		defer trail.Stop(t.Context())
		add(trail, "user.put", "done", "a")
		time.Sleep(2 * writePause)
		full.Store(true)
		add(trail, "user.put", "done", "b")
		time.Sleep(3 * retryPause)
		want(t, trail, Query{}, "b a")
		if p := trail.Search(Query{}); p.Problem == nil {
			t.Error("the search does not say that records are not saved")
		}
		before := db.Size()
		full.Store(false)
		time.Sleep(2 * retryPause)
		if p := trail.Search(Query{}); p.Problem != nil || db.Size() != 2*before {
			t.Errorf("%d bytes after %d: %v", db.Size(), before, p.Problem)
		}
		want(t, trail, Query{}, "b a")
	})
}

func TestTrail_AddingDoesNotWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := make(chan struct{})
		trail := New(kv.New(filepath.Join(t.TempDir(), "a.db"), kv.Options{MayWrite: func() error { <-hung; return nil }}))
		trail.Start()
		add(trail, "user.put", "done", "a")
		time.Sleep(2 * writePause)
		add(trail, "user.put", "done", "b")
		close(hung)
		want(t, trail, Query{}, "b a")
		trail.Stop(t.Context())
	})
}

func TestTrail_ContinuesAfterDamage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.db")
	if err := os.WriteFile(path, make([]byte, 1<<15), 0o600); err != nil {
		t.Fatal(err)
	}
	trail := open(t, path)
	add(trail, "user.put", "done", "a")
	trail.Start()
	trail.Stop(t.Context())
	want(t, open(t, path), Query{}, "a")
}

// BenchmarkSearch searches a full trail for a text that no record contains.
func BenchmarkSearch(b *testing.B) {
	path := filepath.Join(b.TempDir(), "a.db")
	trail := open(b, path)
	for i := range 600_000 {
		action := [][2]string{{"queue.put", "done"}, {"login", "refused"}, {"http.request", "refused"}}[i%3]
		add(trail, action[0], action[1], fmt.Sprint("orders.", i), "user", "shop", "peer", "10.0.0.7:51234", "via", "amqp", "vhost", "/", "detail", "type=classic durable=true")
		if i%5000 == 4999 {
			write(b, trail)
		}
	}
	for b.Loop() {
		trail.Search(Query{Text: "nowhere"})
	}
	info, err := os.Stat(path)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(info.Size())/1e6, "MB/file")
	b.ReportMetric(float64(len(trail.Search(Query{Outcome: "done", Limit: 1 << 30}).Records)), "changes")
}

func TestTrail_StormOfOneActionEvictsNoOtherAction(t *testing.T) {
	for _, writeEvery := range []int{1, 7, 1000} {
		trail := open(t, filepath.Join(t.TempDir(), "a.db"))
		trail.quotas = [numClasses]int{1000, 1000, 1000, 1000}
		add(trail, "policy.put", "done", "cap")
		trail.Observe(Record{Time: time.Now(), Action: "node.crash", Object: "crash"})
		for i := range 100 {
			add(trail, "queue.put", "done", fmt.Sprint(i))
			add(trail, "queue.delete", "done", fmt.Sprint(i))
			trail.Observe(Record{Time: time.Now(), Action: "finding.growing", Object: fmt.Sprint(i)})
			if i%writeEvery == 0 {
				write(t, trail)
			}
		}
		write(t, trail)
		want(t, trail, Query{Action: "policy"}, "cap")
		want(t, trail, Query{Action: "node"}, "") // a search leaves out observations
		var left []string
		err := trail.Each(t.Context(), time.Time{}, time.Now().Add(time.Hour), func(r *Record) { left = append(left, r.Action+" "+r.Object) })
		if err != nil || trail.db.Size() > 2000 {
			t.Errorf("the file has %d bytes: %v", trail.db.Size(), err)
		}
		for _, record := range []string{"node.crash crash", "queue.put 99", "queue.delete 99", "finding.growing 99"} {
			if !slices.Contains(left, record) {
				t.Errorf("%s is not among %q", record, left)
			}
		}
	}
}

func TestEach_StopsWhenTheContextEnds(t *testing.T) {
	db := kv.New(filepath.Join(t.TempDir(), "audit.db"), kv.Options{})
	defer db.Close()
	trail := New(db)
	add(trail, "queue.put", "done", "a")
	add(trail, "queue.put", "done", "b")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	visits := 0
	err := trail.Each(ctx, time.Time{}, time.Now().Add(time.Hour), func(*Record) {
		visits++
		cancel()
	})
	if visits != 1 || err == nil {
		t.Errorf("%d visits, and the error %v", visits, err)
	}
}
