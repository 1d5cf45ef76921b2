package webhook

import (
	"context"
	"log/slog"
	"slices"
	"time"
)

const (
	firstPause   = 4 * time.Second // after a failed request; it doubles with each further one
	longestPause = 5 * time.Minute
	giveUpAfter  = 24 * time.Hour // for an end that cannot be delivered
)

// State is what a node knows at the start of a round.
type State struct {
	Cluster, Node string
	CheckedAt     int64     // changes with each check
	Findings      []Finding // the most urgent first
	Partial       bool      // an absent finding may not have ended
	Down          []string  // likewise for the findings of these nodes
	Records       map[string]Record
	Sends         bool // this node is the sender
}

// Record is an event that the receiver was told of, and that has not ended.
type Record struct {
	Finding
	Unsure bool `json:"unsure,omitempty"` // the request failed, but may have arrived
	// Problems lists what the event stands for. The records of 0.6.0 have none, and stand for the finding with their ID.
	Problems []string `json:"problems,omitempty"`
}

// keys returns the keys of the sightings that keep the record open.
func (r *Record) keys() []string { return append([]string{r.ID}, r.Problems...) }

// Host is the node of a Notifier.
type Host interface {
	State() State
	// Store changes the cluster's records by ID, and reports whether it has. A nil record is deleted.
	Store(changes map[string]*Record) bool
	// Delivered reports why a request has failed, or "" once nothing fails.
	Delivered(failure string)
}

// Notifier announces the findings of one node. It is not safe for concurrent use.
type Notifier struct {
	host  Host
	log   *slog.Logger
	delay time.Duration
	post  func(context.Context, *message) error

	checkedAt int64
	now       time.Time           // when that check was first seen
	interval  time.Duration       // between that check and the one before
	seen      map[string]sighting // by the IDs of findings and of problems
	unstored  map[string]*Record

	pause   time.Duration // 0 unless the last request failed
	retryAt time.Time
}

// sighting spans the checks that had a finding, including short gaps.
type sighting struct {
	last   time.Time
	lasted time.Duration // without the gaps, so that the brief outages of a rolling deployment do not count as a long one
}

// New returns a notifier that posts to url. It announces a warning that has lasted for delay, a critical finding after a
// third of that, and an end after twice that.
func New(url string, delay time.Duration, host Host, log *slog.Logger) *Notifier {
	return &Notifier{host: host, log: log, delay: delay, post: newReceiver(url).post, seen: map[string]sighting{}, unstored: map[string]*Record{}}
}

// Round makes at most one request, which ends with ctx.
func (n *Notifier) Round(ctx context.Context) {
	s := n.host.State()
	for id, r := range n.unstored {
		delete(s.Records, id)
		if r != nil {
			s.Records[id] = *r
		}
	}
	n.observe(&s)
	if s.Sends {
		n.dropEndedProblems(s.Records)
	}
	m := n.due(&s)
	switch {
	case len(m.Events) == 0:
		n.succeeded()
	case s.Sends && !time.Now().Before(n.retryAt):
		n.send(ctx, m, s.Records)
	}
	if len(n.unstored) > 0 && n.host.Store(n.unstored) {
		clear(n.unstored)
	}
}

// observe updates the sightings.
func (n *Notifier) observe(s *State) {
	if s.CheckedAt != n.checkedAt {
		n.interval = time.Since(n.now)
		n.checkedAt, n.now = s.CheckedAt, time.Now()
	}
	for i := range s.Findings {
		n.see(s.Findings[i].ID)
		n.see(s.Findings[i].problem())
	}
	announced := map[string]bool{}
	for _, r := range s.Records {
		hidden := s.Partial || slices.Contains(s.Down, r.Node)
		for _, key := range r.keys() {
			announced[key] = true
			if _, known := n.seen[key]; !known || hidden {
				n.see(key)
			}
		}
	}
	for key := range n.seen {
		if !announced[key] && n.hasEnded(key) {
			delete(n.seen, key)
		}
	}
}

func (n *Notifier) see(key string) {
	s, known := n.seen[key]
	if known && s.last.Before(n.now) {
		s.lasted += n.interval
	}
	s.last = n.now
	n.seen[key] = s
}

// absence returns the time since any of the keys was last seen.
func (n *Notifier) absence(keys ...string) time.Duration {
	latest := slices.MaxFunc(keys, func(a, b string) int { return n.seen[a].last.Compare(n.seen[b].last) })
	return n.now.Sub(n.seen[latest].last)
}

func (n *Notifier) hasEnded(keys ...string) bool { return n.absence(keys...) > 2*n.delay }

func (n *Notifier) hasLasted(f *Finding) bool {
	lasted := n.seen[f.ID].lasted
	return lasted >= n.delay || (f.Severity == critical && lasted >= n.delay/3)
}

// dropEndedProblems removes the problems that have ended from the events that stay open, so that their return is announced.
func (n *Notifier) dropEndedProblems(records map[string]Record) {
	for id, r := range records {
		open := slices.DeleteFunc(slices.Clone(r.Problems), func(key string) bool { return n.hasEnded(key) })
		if len(open) < len(r.Problems) && !n.hasEnded(r.keys()...) {
			r.Problems = open
			records[id], n.unstored[id] = r, &r
		}
	}
}

// send posts a message, and notes what the receiver knows afterwards.
func (n *Notifier) send(ctx context.Context, m *message, records map[string]Record) {
	err := n.post(ctx, m)
	for _, e := range m.Events {
		r, announced := records[e.ID]
		switch {
		case e.Event != ended && (err == nil || !announced):
			e.Advice, e.Related = "", nil
			n.unstored[e.ID] = &Record{Finding: e.Finding, Unsure: err != nil, Problems: e.problems}
		case err == nil, e.Event == ended && n.absence(r.keys()...) > giveUpAfter:
			n.unstored[e.ID] = nil
		}
	}
	switch {
	case err == nil:
		n.succeeded()
	case ctx.Err() == nil:
		n.pause = min(max(2*n.pause, firstPause), longestPause)
		n.retryAt = time.Now().Add(n.pause)
		n.host.Delivered(err.Error())
		n.log.Warn("a request to the webhook has failed", "events", len(m.Events), "retry_in", n.pause, "error", err)
	}
}

// succeeded ends a series of failures.
func (n *Notifier) succeeded() {
	if n.pause > 0 {
		n.pause, n.retryAt = 0, time.Time{}
		n.host.Delivered("")
	}
}
