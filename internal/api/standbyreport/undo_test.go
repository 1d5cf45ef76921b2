package standbyreport

import (
	"strings"
	"testing"
	"time"

	"amqpd/internal/cluster/meta"
)

var noon = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC).UnixMilli()

// well returns the record of a standby that has reported at noon, and whose clock is an hour behind.
func well() Record {
	return NewRecord("ID1", Report{
		Name: "dr1", Dir: "/srv/my points", Interval: 10_000, Keep: 86_400_000, Clock: noon - 3_600_000,
		HasPoint: true, PointAge: 4000, LastQueue: 9,
	}, noon)
}

func purgeOf(queues ...*meta.Queue) Loss {
	return Loss{Vhost: "shop", Queues: queues, Now: noon + 30_000, MaySeeStandby: true}
}

func orders() *meta.Queue { return &meta.Queue{ID: 9, Vhost: "shop", Name: "orders", Durable: true} }

func TestUndo_NamesTimesAndCommand(t *testing.T) {
	q := orders()
	q.Name = "it's $HOME"
	u := purgeOf(q).Undo([]Record{well()})
	want := `amqpd restore '/srv/my points' --at 2027-01-04T11:00:30.000Z --vhost shop --queue 'it'\''s $HOME' --append --url URL`
	if u.Command != want || !strings.Contains(u.Text, "Until 2027-01-05 11:59 UTC") || !strings.Contains(u.Text, "before 11:59:56 UTC") {
		t.Errorf("%+v", u)
	}
}

func TestUndo_PromisesOnlyWhatIsTrue(t *testing.T) {
	for reason, change := range map[string]func(*Record, *meta.Queue){
		"excluded":             func(r *Record, _ *meta.Queue) { r.Exclude = "^ord" },
		"exclusive":            func(_ *Record, q *meta.Queue) { q.Exclusive = true },
		"temporary":            func(_ *Record, q *meta.Queue) { q.Name, q.AutoDelete = "amq.gen-1", true },
		"is newer":             func(_ *Record, q *meta.Queue) { q.ID = 10 },
		"an old copy":          func(r *Record, _ *meta.Queue) { r.Stale = []Queue{{Vhost: "shop", Name: "orders"}} },
		"a node was down":      func(r *Record, _ *meta.Queue) { r.Stale = make([]Queue, MostQueues) },
		"is behind":            func(r *Record, _ *meta.Queue) { r.Lacking = 1 },
		"dr1 is behind":        func(r *Record, _ *meta.Queue) { r.PointAge = 201_000 },
		"first copy":           func(r *Record, _ *meta.Queue) { r.HasPoint = false },
		"an error":             func(r *Record, _ *meta.Queue) { r.Error = "no space left on device" },
		"has stopped.":         func(r *Record, _ *meta.Queue) { r.Ended = true },
		"stopped reporting":    func(r *Record, _ *meta.Queue) { r.Received -= 151_000 },
		"points only briefly.": func(r *Record, _ *meta.Queue) { r.Keep = 60_000 },
	} {
		r, q := well(), orders()
		change(&r, q)
		if u := purgeOf(q).Undo([]Record{r}); u.Command != "" || !strings.HasPrefix(u.Text, "Do not count") || !strings.Contains(u.Text, reason) {
			t.Errorf("%s: %+v", reason, u)
		}
	}
	if u := purgeOf(orders()).Undo(nil); u != (Undo{}) {
		t.Errorf("without a standby: %+v", u)
	}
}

func TestUndo_ChoosesTheStandbyThatHasMost(t *testing.T) {
	stopped, partial := well(), well()
	stopped.Ended, stopped.Received = true, noon+1000
	partial.Name, partial.Exclude = "dr2", "^logs$"
	u := purgeOf(orders(), &meta.Queue{ID: 1, Vhost: "shop", Name: "logs"}).Undo([]Record{stopped, partial})
	if !strings.Contains(u.Text, "dr2") || !strings.Contains(u.Text, `1 of the 2 queues: the queue "logs" is excluded`) || strings.Contains(u.Command, "logs") {
		t.Errorf("%+v", u)
	}
}
