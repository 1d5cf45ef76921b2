package timeline

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"amqpd/internal/api/audit"
)

// actWith is act for a record that has facts.
func actWith(trail *audit.Trail, at int, action, object string, facts audit.Facts, more ...any) {
	line := slog.NewRecord(second(at), slog.LevelInfo, "audit", 0)
	line.Add("action", action, "outcome", "done", "object", object, "user", "ann", "via", "http", "vhost", "/")
	line.Add(more...)
	_ = trail.Handle(audit.WithFacts(context.Background(), &facts), line)
}

func TestRead_TellsWhatADeletionHasTaken(t *testing.T) {
	trail := newTrail(t)
	actWith(trail, 1, "queue.delete", "full", audit.Facts{Messages: new(int64(500))}, "via", "amqp")
	actWith(trail, 2, "queue.delete", "empty", audit.Facts{Messages: new(int64(0))}, "via", "amqp")
	actWith(trail, 3, "queue.delete", "expired", audit.Facts{Messages: new(int64(1))}, "via", "node")
	actWith(trail, 4, "vhost.delete", "shop", audit.Facts{Messages: new(int64(12000))})
	act(trail, second(5), "queue.purge", "released", "detail", "messages=9999")
	act(trail, second(6), "queue.delete", "released")
	wantStory(t, all(t, Query{Limit: 10, NoRoutine: true}, administrator, trail),
		"1 User “ann” deleted queue “full” with 500 messages.", "3 The broker deleted queue “expired” with 1 message.",
		"4 User “ann” deleted virtual host “shop” with 12,000 messages.", "5 User “ann” purged 9,999 messages from queue “released”.",
		"6 User “ann” deleted queue “released”.")
}

func TestRead_TellsWhatHappensToDefinitionsInTheBin(t *testing.T) {
	trail := newTrail(t)
	change := func(definitions int, messages int64) audit.Facts {
		return audit.Facts{Target: "definitions", Definitions: definitions, Messages: &messages}
	}
	actWith(trail, 1, "bin.undo", "", change(1, 0))
	actWith(trail, 2, "bin.undo", "", change(1200, 5))
	actWith(trail, 3, "bin.forget", "", change(3, 0))
	actWith(trail, 4, "bin.evict", "", change(0, 0), "via", "node")
	entries := all(t, Query{Limit: 10, NoRoutine: true}, administrator, trail)
	wantStory(t, entries,
		"1 User “ann” ran the undo of a change to 1 definition.",
		"2 User “ann” ran the undo of a change to 1,200 definitions, which brought back 5 messages.",
		"3 User “ann” erased 3 definitions from the bin.", "4 The broker dropped definitions from the bin for lack of room.")
	for i, want := range []string{warning, warning, info, info} { // newest first
		if entries[i].Severity != want {
			t.Errorf("%s: the severity is %s, want %s", entries[i].Text, entries[i].Severity, want)
		}
	}
}

func TestRead_ShowsAnOperationInOneLine(t *testing.T) {
	trail, step := newTrail(t), audit.Facts{Operation: "restore"}
	act(trail, second(1), "operation.restore", "night.zst", "vhost", "")
	actWith(trail, 2, "user.put", "bob", step, "vhost", "")
	actWith(trail, 3, "policy.put", "cap", audit.Facts{Operation: "restore", Pattern: "^q", ApplyTo: "all", Definition: "{}"})
	act(trail, second(4), "global-parameter.put", "internal_imported_0", "vhost", "")
	act(trail, second(5), "global-parameter.delete", "internal_imported_standby_X", "vhost", "")
	act(trail, second(5), "standby.forget", "dr1", "vhost", "")
	wantStory(t, all(t, Query{Limit: 10, NoRoutine: true}, administrator, trail),
		"1 User “ann” ran a restore from “night.zst”.", "5 User “ann” forgot standby “dr1”.")
	if n := len(all(t, Query{Limit: 10}, administrator, trail)); n != 4 {
		t.Errorf("there are %d events with the routine ones", n)
	}
	// Whoever does not get the operation's line gets the steps instead.
	wantStory(t, all(t, Query{Limit: 10, NoRoutine: true, Queue: "q"}, administrator, trail), "3 User “ann” set policy “cap” to {}.")
	tenant := &Viewer{User: "bob", MayEnter: func(string) bool { return true }}
	wantStory(t, all(t, Query{Limit: 10, NoRoutine: true}, tenant, trail), "3 Another user set policy “cap” to {}.")
}

func TestRead_NamesTheQueuesOfAFailover(t *testing.T) {
	trail := newTrail(t)
	moved := audit.Facts{Queues: []audit.QueueFate{{Vhost: "/", Name: "a", Fate: audit.Moved, To: "n2"}, {Vhost: "hr", Name: "b", Fate: audit.Moved, To: "n2"}}}
	actWith(trail, 1, "failover.down", "n1", moved, "via", "node", "vhost", "", "detail", "2 queues failed over to n2")
	act(trail, second(2), "queue.purge", "b", "vhost", "hr")
	const down = "1 The cluster declared node n1 down: "
	wantStory(t, all(t, Query{Limit: 10, Scope: "/"}, administrator, trail), down+"2 queues failed over to n2 (“a”, “b”).")
	tenant := &Viewer{MayEnter: func(vhost string) bool { return vhost == "/" }}
	wantStory(t, all(t, Query{Limit: 10, Vhost: "/", Queue: "a"}, tenant, trail), down+"queue “a” failed over to n2.")
	wantStory(t, all(t, Query{Limit: 10, Queue: "b"}, tenant, trail))
	tenant.Monitor = true
	wantStory(t, all(t, Query{Limit: 10}, tenant, trail), down+"2 queues failed over to n2 (“a”).")
}

func TestRead_NamesTheQueuesOfEachOutcome(t *testing.T) {
	trail := newTrail(t)
	var facts audit.Facts
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		facts.Queues = append(facts.Queues, audit.QueueFate{Name: name, Fate: audit.Moved, To: "n2"})
	}
	facts.Queues = append(facts.Queues, audit.QueueFate{Name: "g", Fate: audit.Moved, To: "n22"}, audit.QueueFate{Name: "h", Fate: audit.Unavailable})
	actWith(trail, 1, "failover.down", "n1", facts, "via", "node",
		"detail", "6 queues failed over to n2; 1 queue failed over to n22; 1 queue became unavailable; 2 queues ended, being non-durable")
	wantStory(t, all(t, Query{Limit: 10}, administrator, trail),
		"1 The cluster declared node n1 down: 6 queues failed over to n2 (“a”, “b”, “c”, “d”, “e” and more); "+
			"1 queue failed over to n22 (“g”); 1 queue became unavailable (“h”); 2 queues ended, being non-durable.")
}

func TestRead_LeavesOutTheViewOfAFrozenNode(t *testing.T) {
	frozen, other := newTrail(t), newTrail(t)
	outage := Finding{
		ID: "outage", Code: "no_majority", Subject: "cluster", Severity: critical, IsOwn: true,
		Words: func() (full, public Words) { return Words{Summary: "No leader"}, Words{Summary: "No leader"} },
	}
	recorder := NewRecorder(frozen, second(-100))
	act(other, second(10), "failover.down", "node-0", "via", "node")
	recorder.Record(&Check{At: second(23), Findings: []Finding{outage}})
	act(frozen, second(24), "failover.down", "node-0", "via", "node")
	act(other, second(25), "failover.up", "node-0", "via", "node")
	recorder.Record(&Check{At: second(26)})
	recorder.Record(&Check{At: second(500), Findings: []Finding{outage}})
	wantStory(t, all(t, Query{Limit: 10, NoRoutine: true}, administrator, frozen, other),
		"10 The cluster declared node node-0 down.", "25 Node node-0 is back in the cluster.", "500 No leader.")
}

func TestRead_TellsATransferInWords(t *testing.T) {
	trail := newTrail(t)
	redrive := audit.Facts{Transfer: "redrive", Target: "queue", Messages: new(int64(0)), Failed: 3}
	actWith(trail, 1, "transfer.end", "dead", redrive, "detail", "id=1 action=redrive")
	act(trail, second(2), "transfer.begin", "released", "detail", "id=2 action=copy to=exchange:x key:k")
	act(trail, second(3), "transfer.end", "released", "detail", "id=3 action=move to=queue:a b state=stopped moved=2 failed=0 examined=2")
	entries := all(t, Query{Limit: 10}, administrator, trail)
	wantStory(t, entries,
		"1 User “ann” redrove 0 messages from queue “dead” to their source queues.",
		"2 User “ann” began to copy messages from queue “released” to exchange “x”.",
		"3 User “ann” moved 2 messages from queue “released” to queue “a b”.")
	for i, want := range []string{"stopped before the end", "", "3 messages could not be transferred"} { // newest first
		got, _, _ := strings.Cut(entries[i].Detail, "from ") // the client's address follows
		if strings.TrimSuffix(got, " · ") != want {
			t.Errorf("the detail of entry %d is %q, want %q", i+1, entries[i].Detail, want)
		}
	}
}
