package webhook

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// bench is a notifier's host and its receiver.
type bench struct {
	t        *testing.T
	notifier *Notifier
	state    State
	readOnly bool
	failure  string

	refusal  error
	requests int
	last     *message
	events   []string
}

func onBench(t *testing.T, test func(*bench)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bench{t: t, state: State{Sends: true, Records: map[string]Record{}}}
		b.restart()
		test(b)
	})
}

func (b *bench) restart() {
	b.notifier = New("", 30*time.Second, b, slog.New(slog.DiscardHandler))
	b.notifier.post = func(_ context.Context, m *message) error {
		b.requests++
		b.last = m
		if b.refusal == nil {
			for _, e := range m.Events {
				b.events = append(b.events, e.Event+" "+e.ID)
			}
		}
		return b.refusal
	}
}

func (b *bench) State() State {
	s := b.state
	s.CheckedAt, s.Records = time.Now().UnixMilli(), maps.Clone(s.Records)
	return s
}

func (b *bench) Store(changes map[string]*Record) bool {
	if b.readOnly {
		return false
	}
	for id, r := range changes {
		delete(b.state.Records, id)
		if r != nil {
			b.state.Records[id] = *r
		}
	}
	return true
}

func (b *bench) Delivered(failure string) { b.failure = failure }

// pass runs rounds with the same findings.
func (b *bench) pass(seconds int, found ...Finding) {
	b.state.Findings, b.events = found, nil
	for range seconds / 5 {
		b.notifier.Round(b.t.Context())
		time.Sleep(5 * time.Second)
	}
}

func (b *bench) expect(events string, seconds int, found ...Finding) {
	b.t.Helper()
	b.pass(seconds, found...)
	if got := strings.Join(b.events, ", "); got != events {
		b.t.Errorf("got %q, want %q", got, events)
	}
}

var (
	mild   = Finding{ID: "a", Severity: "warning", Node: "n"}
	severe = Finding{ID: "a", Severity: critical, Node: "n"}
	muted  = Finding{ID: "a", Severity: critical, Silent: true}
)

func TestNotifier_AnnouncesEachChangeOnce(t *testing.T) {
	onBench(t, func(b *bench) {
		b.expect("", 25, mild) // too short
		b.expect("", 100)
		b.expect("", 25, mild)
		b.expect("began a", 15, mild)
		b.expect("worsened a", 5, severe)
		for range 5 {
			b.expect("", 50)
			b.expect("", 5, mild)
			b.expect("", 5, severe)
		}
		b.expect("", 100, muted)
		b.expect("ended a", 100)
		b.expect("", 100, muted)
		b.expect("began a", 5, severe)
	})
}

func TestNotifier_EndsOnlyWhatItCanSee(t *testing.T) {
	onBench(t, func(b *bench) {
		b.expect("began a", 15, severe)
		b.state.Partial = true
		b.expect("", 100)
		b.state.Partial, b.state.Down = false, []string{"n"}
		b.expect("", 100)
		b.state.Down = nil
		b.expect("ended a", 100)
	})
}

func TestNotifier_AnotherSenderContinues(t *testing.T) {
	onBench(t, func(b *bench) {
		b.readOnly = true
		b.expect("began a", 100, mild)
		b.readOnly, b.state.Sends = false, false
		b.expect("", 5, severe)
		b.restart()
		b.state.Sends = true
		b.expect("", 30) // the rules need time after a start
		b.expect("", 100, mild)
		b.restart()
		b.expect("ended a", 100)
	})
}

func TestNotifier_RetriesAreBounded(t *testing.T) {
	onBench(t, func(b *bench) {
		b.refusal = errors.New("down")
		b.pass(3600, mild, Finding{ID: "b"})
		b.pass(100, mild)
		if b.requests > 20 || b.failure != "down" {
			b.t.Errorf("%d requests in an hour, failure %q", b.requests, b.failure)
		}
		b.refusal = nil
		b.expect("began a, ended b", 305, mild)
		b.refusal = errors.New("down")
		b.pass(25 * 3600)
		if len(b.state.Records)+len(b.notifier.seen) > 0 || b.failure != "" {
			b.t.Errorf("after a day: %v, failure %q", b.state.Records, b.failure)
		}
	})
}

func similar(n int) (list []Finding) {
	for i := range n {
		id := strconv.Itoa(i)
		list = append(list, Finding{ID: id, Kind: "growing", Heading: "Backlogs", Severity: "warning", Vhost: "/", Name: "q" + id, Summary: "It grows"})
	}
	return list
}

func TestNotifier_AFloodIsOneEventAndHidesNothing(t *testing.T) {
	onBench(t, func(b *bench) {
		all := similar(2001)
		b.expect("", 10, all[:2]...)
		b.pass(40, all[:2000]...)
		group := b.last.Events[0]
		if len(b.events) != 1 || group.Count != 2000 || !strings.Contains(b.last.describe(), "Backlogs: 2000 findings\n  q0 in /: It grows.") {
			b.t.Fatalf("%d events: %s", len(b.events), b.last.describe())
		}
		b.restart()
		b.expect("began 2000, began a", 35, append(all, mild)...)
		b.expect("ended 2000, ended a", 70, all[0])
		b.expect("began 1", 35, all[:2]...) // it had ended, although its group has not
		b.expect("ended "+group.ID, 70, all[1])
		b.expect("ended 1", 75)
		if len(b.notifier.seen) > 0 {
			b.t.Errorf("%d findings remembered", len(b.notifier.seen))
		}
	})
}

func TestNotifier_RepeatsAGroupUnderItsID(t *testing.T) {
	onBench(t, func(b *bench) {
		b.refusal = errors.New("down")
		b.pass(35, similar(9)...)
		b.refusal = nil
		b.expect("began "+b.last.Events[0].ID, 100, similar(7)...)
	})
}

func TestNotifier_OpenEventsAreBounded(t *testing.T) {
	onBench(t, func(b *bench) {
		all := similar(maxAnnounced + 1)
		for _, f := range all[1:] {
			b.state.Records[f.ID] = Record{Finding: f}
		}
		b.expect("began a", 35, append(all, mild)...)
		if b.last.Omitted != 1 {
			b.t.Errorf("%d omitted", b.last.Omitted)
		}
	})
}

func TestNotifier_OneProblemIsOneEventWithItsCause(t *testing.T) {
	onBench(t, func(b *bench) {
		full := Finding{ID: "full", Problem: "q", Severity: critical, Summary: "Full", Advice: "Consume."}
		losing := Finding{ID: "losing", Problem: "q", Severity: critical, Summary: "Losing"}
		idle := Finding{ID: "idle", Problem: "q", Severity: "warning", Summary: "No consumers", Related: []string{"Login <refused>."}}
		b.expect("began full", 100, full, losing, idle)
		if text := b.last.describe(); !strings.HasSuffix(text, "Full\n  Losing.\n  No consumers.\n  Login ‹refused›.\n  Consume.") {
			b.t.Error(text)
		}
		b.expect("", 100, losing)
		b.expect("ended full", 100)
		b.expect("began idle", 100, idle)
		b.expect("began full", 100, full, losing, idle)
	})
}

func TestNotifier_GapsDoNotCount(t *testing.T) {
	onBench(t, func(b *bench) {
		for range 3 { // a rolling deployment
			b.expect("", 10, mild)
			b.expect("", 30)
		}
		b.expect("began a", 10, mild) // a worker that keeps crashing
	})
}

func TestMessage_TextHasEveryKind(t *testing.T) {
	var m message
	for _, f := range append(similar(30), Finding{Kind: "link", Summary: "Stopped"}) {
		m.add(event{Event: ended, Finding: f})
	}
	if text := m.describe(); !strings.HasSuffix(text, "[ended] Stopped\nand 20 more") {
		t.Error(text)
	}
}
