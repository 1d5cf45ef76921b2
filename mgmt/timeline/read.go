package timeline

import (
	"context"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"amqpd/internal/api/audit"
)

// Query selects events. An event must match every field that is set.
type Query struct {
	From, To                     int64    // From <= Timestamp < To
	Before                       Position // the cursor
	Vhost, Queue, Exchange, Node string
	// Scope is a virtual host. Unlike Vhost, it keeps the events that belong to no virtual host, such as crashes.
	Scope string
	// Kinds are kinds, or their first words such as "finding". An event must have one of them. A leading "-" excludes
	// a kind instead.
	Kinds     []string
	NoRoutine bool
	Limit     int // at least 1
}

// Viewer is somebody who reads the timeline, with the permissions that they have now.
type Viewer struct {
	User                                string
	Administrator, Monitor, Policymaker bool
	MayEnter                            func(vhost string) bool
	SeesFinding                         func(code, vhost, user string) bool
}

// Part is one node's answer to a query. Nodes send it to each other as JSON.
type Part struct {
	Entries []Entry
	// Horizon is the position down to which Entries is complete. It is zero if the node has no earlier events. Shared
	// entries go further back, so that Merge can recognize copies.
	Horizon Position
	Problem string // why the node's trail is incomplete, or ""
	// Deleted has the Unix ms at which each of the viewer's virtual hosts was last deleted through this node. It is empty for
	// an administrator.
	Deleted map[string]int64 `json:",omitempty"`
}

// Entry is an event with what Merge needs to know of it.
type Entry struct {
	Event
	At      Position
	Began   int64  // Unix ms; see began
	Subject string `json:",omitempty"` // of a shared event: the finding, or the node that failed
	State   string `json:",omitempty"` // what has become of the subject
}

// Read returns the part of the node with the given name and trail.
//
// It reads the whole trail, because records are not in the order of their times: a crash is recorded at the next start,
// and a clock can be set back. If ctx ends before that, the part has a Problem.
func Read(ctx context.Context, trail *audit.Trail, node string, q *Query, v *Viewer) Part {
	until := q.To
	if q.Before != (Position{}) {
		until = min(until, q.Before.Time+1)
	}
	f := filter{Query: q, viewer: v, patterns: map[string]bool{}}
	var own, shared []match
	var part Part
	var away isolation
	from := q.From - copyWindow
	if !v.Administrator { // a virtual host may have been deleted outside the period
		from = 0
	}
	err := trail.Each(ctx, time.UnixMilli(from), time.UnixMilli(math.MaxInt64), func(r *audit.Record) {
		part.noteDeletion(r, v)
		away.note(r, node)
		at := Position{r.Time.UnixMilli(), r.ID, node}
		if at.Time < q.From-copyWindow || at.Time >= until {
			return
		}
		if q.Before != (Position{}) && at.compare(q.Before) >= 0 {
			return
		}
		isShared := isFinding(r) || isFailover(r)
		if !isShared && (at.Time < q.From || at.compare(part.Horizon) < 0) {
			return
		}
		if isHidden(r, node) || !f.matches(r) || part.hasDeletedSince(r.Vhost, at.Time) {
			return
		}
		if isShared {
			shared = append(shared, match{at, *r})
			return
		}
		own = append(own, match{at, *r})
		if len(own) > 2*q.Limit {
			own = part.keepNewest(own, q.Limit)
		}
	})
	if err != nil {
		part.Problem = err.Error()
	}
	own = part.keepNewest(own, q.Limit)
	shared = slices.DeleteFunc(shared, func(m match) bool { return away.explains(&m.record) })
	shared = part.keepNewestShared(shared, q)
	for _, matches := range [][]match{own, shared} {
		for i := range matches {
			entry := f.describe(&matches[i].record, matches[i].at)
			entry.Began = began(&matches[i].record)
			part.Entries = append(part.Entries, entry)
		}
	}
	return part
}

// match is a record that a query has selected.
type match struct {
	at     Position
	record audit.Record
}

func sortNewestFirst(matches []match) {
	slices.SortFunc(matches, func(a, b match) int { return b.at.compare(a.at) })
}

// keepNewest cuts matches down to limit, and moves the horizon accordingly.
func (p *Part) keepNewest(matches []match, limit int) []match {
	if len(matches) <= limit {
		return matches
	}
	sortNewestFirst(matches)
	p.Horizon = later(p.Horizon, matches[limit-1].at)
	return matches[:limit]
}

// keepNewestShared is keepNewest for shared records. The newest of them may all be copies of another node's earlier records.
// So the horizon goes back by one copyWindow more, or else the page could be empty.
func (p *Part) keepNewestShared(matches []match, q *Query) []match {
	sortNewestFirst(matches)
	if len(matches) > q.Limit {
		horizon := Position{Time: matches[q.Limit-1].at.Time - copyWindow}
		if horizon.Time > max(q.From, matches[len(matches)-1].at.Time) {
			p.Horizon = later(p.Horizon, horizon)
		}
	}
	return slices.DeleteFunc(matches, func(m match) bool { return m.at.Time < p.Horizon.Time-copyWindow })
}

// isHidden reports whether a record is no event, or other nodes know better than the node that has the record.
func isHidden(r *audit.Record, recorder string) bool {
	return isBookkeeping(r) || endsDeletion(r) || learnedLate(r, recorder) || (isFinding(r) && r.Reason == witnessed)
}

// filter applies the viewer's permissions, and the conditions of a query other than its period.
type filter struct {
	*Query
	viewer   *Viewer
	patterns map[string]bool // whether a policy's pattern matches Query.Queue
}

func (f *filter) matches(r *audit.Record) bool {
	switch {
	case f.Exchange != "" && (r.Object != f.Exchange || objectType(r) != "exchange"),
		f.Node != "" && nodeOf(r) != f.Node,
		len(f.Kinds) > 0 && !f.hasKind(kindOf(r)):
		return false
	case f.Queue != "" && isFailover(r): // whoever sees a queue also sees which node leads it
		_, concerns := fateOf(r, f.Query, f.viewer)
		return concerns
	case f.Vhost != "" && r.Vhost != f.Vhost,
		f.Scope != "" && r.Vhost != "" && r.Vhost != f.Scope,
		f.Queue != "" && !f.concernsQueue(r),
		f.NoRoutine && f.isRoutine(r):
		return false
	}
	return f.viewer.sees(r)
}

// isRoutine also counts the steps of an operation as routine, if the query and the viewer get the operation's own line.
func (f *filter) isRoutine(r *audit.Record) bool {
	showsOperation := f.Vhost+f.Queue+f.Exchange+f.Node == "" && (f.viewer.Administrator || f.viewer.User == r.User)
	return isRoutine(r) || (showsOperation && isStep(r))
}

func (f *filter) hasKind(kind string) bool {
	included, restricted := false, false
	for _, wanted := range f.Kinds {
		name, excludes := strings.CutPrefix(wanted, "-")
		fits := kind == name || noun(kind) == name
		if excludes && fits {
			return false
		}
		if !excludes {
			restricted, included = true, included || fits
		}
	}
	return included || !restricted
}

// concernsQueue reports whether a record is about the queue, a binding to it, or a policy whose pattern matches its name.
func (f *filter) concernsQueue(r *audit.Record) bool {
	switch r.Action {
	case "binding.put", "binding.delete":
		return r.Facts().Queue == f.Queue
	case "policy.put", "operator-policy.put":
		policy := r.Facts()
		fits, known := f.patterns[policy.Pattern]
		if !known {
			fits, _ = regexp.MatchString(policy.Pattern, f.Queue) // a pattern in another dialect matches nothing
			f.patterns[policy.Pattern] = fits
		}
		return fits && policy.ApplyTo != "exchanges"
	}
	return r.Object == f.Queue && objectType(r) == "queue"
}

func (v *Viewer) enters(vhost string) bool { return v.Administrator || v.MayEnter(vhost) }

// sees reports whether the API would show the viewer the object of a record.
func (v *Viewer) sees(r *audit.Record) bool {
	switch {
	case v.Administrator:
		return true
	case isFinding(r):
		return v.SeesFinding(strings.TrimPrefix(r.Action, findingPrefix), r.Vhost, r.User)
	case isRefusal(r):
		return false
	}
	switch noun(r.Action) {
	case "operation", "definitions":
		return r.User == v.User
	case "node", "failover":
		return v.Monitor
	case "cluster":
		return v.Monitor || r.Action != "cluster.restart" // a closed cluster stops the clients of every tenant
	case "queue", "exchange", "binding", "policy", "operator-policy", "vhost-limit", "message", "transfer", "stream", "bin":
		return r.Vhost != "" && v.MayEnter(r.Vhost)
	case "parameter", "link":
		return v.Policymaker && r.Vhost != "" && v.MayEnter(r.Vhost)
	}
	return false
}
