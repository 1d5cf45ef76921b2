package age

import (
	"log/slog"
	"path/filepath"
	"testing"

	"amqpd/internal/plumbing/kv"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

const start = 1_700_000_000_000

// replica is a node with one queue.
type replica struct {
	*Book
	h      Handle
	q      *queue.Queue
	fx     queue.Effects
	leader *replica
}

func newReplica(s policy.Settings, db *kv.DB) *replica {
	r := &replica{q: queue.New(1, true, s)}
	r.Book = Open(r, db, start+50_000)
	return r
}

func (r *replica) WithReplica(_ uint64, f func(*Handle, *queue.Queue)) bool {
	f(&r.h, r.q)
	return true
}

func (r *replica) LeaderOf(uint64) string {
	if r.leader == nil {
		return ""
	}
	return "leader"
}

func (r *replica) Ask(_ string, ids []uint64) (map[uint64][]byte, error) {
	return r.leader.Answer(ids), nil
}

func (r *replica) note(at int64) {
	r.Note(&r.h, 1, r.q, start+at, r.fx.Renumbered)
	r.fx.Reset()
}

func (r *replica) publish(at int64, priority uint8) {
	r.q.Publish(start+at, queue.Message{Pos: 1, TTL: -1, Priority: priority, Persistent: true}, &r.fx)
	r.note(at)
}

func (r *replica) take(at int64, how queue.Settlement) {
	d, _ := r.q.Get(start+at, false, &r.fx)
	r.q.Settle(start+at, nil, []store.Range{{From: d.Seq, To: d.Seq}}, how, &r.fx)
	r.note(at)
}

func (r *replica) want(t *testing.T, at, slack int64) {
	t.Helper()
	if got := r.Oldest(&r.h, 1, r.q) - start; got < at-slack || got > at+slack {
		t.Fatalf("the oldest message arrived at %d, want %d ± %d", got, at, slack)
	}
}

func TestBacklogOfADay(t *testing.T) {
	const day, step = 86_400_000, 10_000
	r := newReplica(policy.NewSettings(policy.Classic), nil)
	for at := int64(0); at < day; at += step {
		r.publish(at, 0)
	}
	if n := len(r.h.record.line); n > maxSpans {
		t.Fatalf("%d spans", n)
	}
	for _, s := range r.h.record.line {
		if s.To-s.From > (start+day-s.To)/3 {
			t.Errorf("%+v is longer than a third of its age", s)
		}
	}
	for at := int64(0); at < day; at += step {
		r.want(t, at, 500)
		r.take(day, queue.Ack)
	}
	r.Round(start + day)
	if r.h.record != nil || len(r.records) > 0 {
		t.Error("an empty queue keeps its timeline")
	}
}

func TestOvertakenAndRequeued(t *testing.T) {
	s := policy.NewSettings(policy.Classic)
	s.MaxPriority = 5
	r := newReplica(s, nil)
	r.publish(1000, 0)
	r.publish(9000, 5)
	r.want(t, 1000, 0)

	r = newReplica(policy.NewSettings(policy.Quorum), nil)
	r.publish(1000, 0)
	r.publish(9000, 0)
	for i := range int64(200) {
		r.take(10_000+i*1000, queue.Requeue)
		r.want(t, 1000, 0)
	}
	r.take(300_000, queue.Ack)
	r.want(t, 9000, 0)
}

func TestLateFollowerAndCrash(t *testing.T) {
	s := policy.NewSettings(policy.Quorum)
	db := kv.New(filepath.Join(t.TempDir(), "ages.db"), kv.Options{Log: slog.New(slog.DiscardHandler)})
	defer db.Close()
	r := newReplica(s, db)
	r.leader = newReplica(s, nil)
	r.leader.publish(1000, 0)
	r.publish(30_000, 0)
	r.Round(start + 35_000)
	r.want(t, 1000, 0)
	r.publish(49_000, 0)

	again := newReplica(s, db)
	again.q = r.q
	again.Restore(1, again.q)
	again.want(t, 1000, 0)
	again.take(90_000, queue.Ack)
	again.want(t, 50_000, 0)
}

func TestLags(t *testing.T) {
	var l Lags
	for at := int64(0); at <= 2*lagPeriod; at += 5000 {
		l.Record(1, map[string]Lag{"stuck": {start + at, uint64(at), start}, "current": {At: start + at}})
	}
	if group, at := l.Worst(1); group != "stuck" || at != start {
		t.Errorf("the worst is %q since %d", group, at)
	}
	h := l.History(1, "stuck", start+2*lagPeriod)
	if len(h) < 100 || len(h) > 125 || h[0].Messages >= h[len(h)-1].Messages {
		t.Errorf("history: %v", h)
	}
}

// Bursts arrive at uneven intervals for a minute. Each message's arrival is known to a share of its age, however young it is.
func TestArrival_IsExactInProportionToAge(t *testing.T) {
	r := newReplica(policy.NewSettings(policy.Classic), nil)
	var arrivals []int64
	for at, i := int64(0), int64(0); at < 60_000; at, i = at+1+i*i%23, i+1 {
		for range 1 + i%3 {
			r.publish(at, 0)
			arrivals = append(arrivals, start+at)
		}
	}
	now := arrivals[len(arrivals)-1]
	for i, want := range arrivals {
		if got := r.Arrival(&r.h, 1, uint64(i+1)); max(got-want, want-got) > 1+(now-want)/10 {
			t.Fatalf("a message of %d ms ago counts as %d ms old", now-want, now-got)
		}
	}
	if line := decode(r.h.record.line.encode(r.q)); len(line) == 0 || len(line) > encodedSpans || line.end() != r.q.NextSeq() {
		t.Errorf("the encoded timeline is %v", line)
	}
}

// BenchmarkNote measures the worst case: a backlog whose messages each arrive in another millisecond.
func BenchmarkNote(b *testing.B) {
	r := newReplica(policy.NewSettings(policy.Classic), nil)
	for at := int64(0); b.Loop(); at++ {
		r.publish(at, 0)
	}
}
