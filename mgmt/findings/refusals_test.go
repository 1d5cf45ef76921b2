package findings

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/steady"
	"amqpd/internal/protocol/refusal"
)

// refusing is a node's table in a synctest bubble.
type refusing struct{ refusal.Table }

func (r *refusing) add(address string, reason refusal.Reason, queue string) {
	r.Add(refusal.Client{Protocol: "amqp", User: "app", Vhost: "/", Address: address},
		refusal.Refusal{Reason: reason, Kind: "queue", Object: queue, Text: "no"})
}

func (r *refusing) findings() []Finding { return ofRefusals(r.Rows(), steady.Now().UnixMilli()) }

func TestRefusals_WhatRepeats(t *testing.T) {
	same := func(reason refusal.Reason) func(*refusing, int) {
		return func(r *refusing, _ int) { r.add("a", reason, "q") }
	}
	silent := func(age time.Duration) func(*refusing, int) {
		return func(r *refusing, _ int) {
			r.Add(refusal.Client{User: "app", Opened: time.Now().Add(-age)}, refusal.Refusal{Reason: refusal.Heartbeats})
		}
	}
	for _, c := range []struct {
		name  string
		times int
		every time.Duration
		step  func(r *refusing, i int)
		want  string // the severity at the end, or "" if there is never a finding
	}{
		{"each second", 10, time.Second, same(refusal.Login), "warning"},
		{"each half minute", 30, 30 * time.Second, same(refusal.NotFound), "warning"},
		{"each minute", 3, time.Minute, same(refusal.ConsumerTimeout), "warning"},
		{"each half hour", 3, 30 * time.Minute, same(refusal.ConsumerTimeout), "warning"},
		{"new names and pods", 40, 5 * time.Minute, func(r *refusing, i int) { r.add(strconv.Itoa(i), refusal.NotFound, strconv.Itoa(i)) }, "warning"},
		{"one burst", 100, 50 * time.Millisecond, func(r *refusing, i int) { r.add(strconv.Itoa(i), refusal.NotFound, "q") }, ""},
		{"a redeployment", 20, time.Second, same(refusal.Locked), ""},
		{"locked for good", 10, 5 * time.Second, same(refusal.Locked), "warning"},
		{"a node is down", 100, 10 * time.Second, same(refusal.Unavailable), ""},
		{"a later release's reason", 20, time.Second, same("new"), ""},
		{"probes", 60, time.Second, same(refusal.Absent), "info"},
		{"probes for new names", 60, time.Minute, func(r *refusing, i int) { r.add("a", refusal.Absent, strconv.Itoa(i)) }, "info"},
		{"probes that persist", 12, time.Minute, same(refusal.Absent), "warning"},
		{"a host of workers dies", 60, time.Second, silent(time.Hour), ""},
		{"a worker keeps falling silent", 4, 4 * time.Second, silent(3 * time.Second), "warning"},
		{"a rolling restart", 7, 2 * time.Minute, func(r *refusing, _ int) {
			r.NoteFailover()
			r.add("a", refusal.UnknownTag, "")
		}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r refusing
				var id, severity string
				for i := range c.times {
					c.step(&r, i)
					<-time.After(c.every)
					found := r.findings()
					if len(found) > 1 || id != "" && (len(found) == 0 || found[0].ID() != id) {
						t.Fatalf("step %d: the finding has become %v", i, found)
					}
					if len(found) == 1 {
						id, severity = found[0].ID(), found[0].Severity.String()
					}
				}
				if severity != c.want {
					t.Errorf("the severity is %q, want %q", severity, c.want)
				}
				<-time.After(max(5*time.Minute, 2*c.every))
				if found := r.findings(); len(found) > 0 {
					t.Errorf("%v has not ended", found)
				}
			})
		})
	}
}

func TestRefusals_AFloodDoesNotBuryAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r refusing
		for i := range 2000 {
			r.add("a", refusal.NotFound, strconv.Itoa(i))
			if i%200 == 100 {
				r.add("a", refusal.NotFound, "odrers")
			}
			<-time.After(time.Second)
		}
		if found := r.findings(); len(found) != 1 || !strings.Contains(found[0].Summary, "odrers") {
			t.Errorf("the findings are %+v", found)
		}
	})
}

func TestRefusals_BesideAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r refusing
		r.Add(refusal.Client{Protocol: "amqp", User: "billing", Address: "b"}, refusal.New(refusal.Login, "invalid credentials"))
		r.Add(refusal.Client{}, refusal.New(refusal.UnknownUser, ""))
		r.add("a", refusal.Permission, "q")
		r.add("a", refusal.Unavailable, "q")
		index := indexRefusals(r.Rows(), steady.Now().UnixMilli())
		login := Fact{User: "billing", Text: "User “billing” from b got 1 error over amqp: the login was refused. The last, 1 s ago, was “invalid credentials”."}
		if facts := index.beside("/", "q", "billing"); len(facts) != 2 || facts[0] != login || facts[1].User != "app" {
			t.Errorf("the facts are %v", facts)
		}
		if facts := append(index.beside("other", "q", ""), index.beside("/", "other", "app")...); len(facts) > 0 {
			t.Errorf("other queues have %v", facts)
		}
	})
}
