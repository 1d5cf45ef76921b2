package audit

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"time"
)

// Query selects records. A record must match every non-zero field.
type Query struct {
	User, Vhost, Outcome string
	Action               string    // "queue.delete", or "queue" for all actions on queues
	Text                 string    // case-insensitive substring of any field
	From, To             time.Time // From <= Time < To
	Before               uint64    // ID < Before
	Limit                int       // page size; at least 1
}

// Page is the result of a search.
type Page struct {
	Records []Record // newest first
	Next    uint64   // Query.Before for the next page; 0 on the last page
	// Problem is set if the file cannot be read or written. Records are then missing from the page, or
	// would be after a restart.
	Problem error
}

// Search returns the newest records that match q, without those of Observe. At worst it reads the entire trail,
// which blocks the writer goroutine but not the callers that add records.
func (t *Trail) Search(q Query) (p Page) {
	q.Text, q.Before = strings.ToLower(q.Text), cmp.Or(q.Before, math.MaxUint64)
	consider := func(id uint64, value []byte) (more bool) {
		switch r := decode(id, value); {
		case id >= q.Before || r.Outcome == observed || !q.matches(&r):
		case len(p.Records) < max(q.Limit, 1):
			p.Records = append(p.Records, r)
		default:
			p.Next = p.Records[len(p.Records)-1].ID
		}
		return p.Next == 0
	}
	p.Problem = t.descend(q.Before, consider)
	return p
}

// Each calls visit with every record whose time is at least from and before to, including those of Observe. The record
// that was added last comes first. The record is valid only during the call. The scan stops when ctx ends.
// The error is that of Page.Problem, or else that of ctx.
func (t *Trail) Each(ctx context.Context, from, to time.Time, visit func(*Record)) error {
	var r Record
	err := t.descend(math.MaxUint64, func(id uint64, value []byte) bool {
		if ctx.Err() != nil {
			return false
		}
		if at := timeOf(value); !at.Before(from) && at.Before(to) {
			r = decode(id, value)
			visit(&r)
		}
		return true
	})
	return cmp.Or(err, ctx.Err())
}

// descend calls consider with the pending records, and then with the stored ones whose ID is below before, until
// consider returns false.
func (t *Trail) descend(before uint64, consider func(id uint64, value []byte) (more bool)) error {
	t.fileMu.Lock()
	defer t.fileMu.Unlock()
	err := t.load()
	pending, _ := t.snapshot()
	slices.SortFunc(pending, func(a, b entry) int { return cmp.Compare(b.id, a.id) })
	more := true
	for i := 0; i < len(pending) && more; i++ {
		more = consider(pending[i].id, pending[i].value)
	}
	if err == nil && more {
		err = t.db.Descend(key(before), func(k, value []byte) bool {
			return !isRecord(k, value) || consider(binary.BigEndian.Uint64(k), value)
		})
	}
	t.loaded = err == nil
	return cmp.Or(err, t.failure)
}

// matches reports whether r matches q. q.Text must be in lower case.
func (q *Query) matches(r *Record) bool {
	noun, _, _ := strings.Cut(r.Action, ".")
	switch {
	case q.User != "" && q.User != r.User, q.Vhost != "" && q.Vhost != r.Vhost, q.Outcome != "" && q.Outcome != r.Outcome,
		q.Action != "" && q.Action != r.Action && q.Action != noun,
		r.Time.Before(q.From), !q.To.IsZero() && !r.Time.Before(q.To):
		return false
	case q.Text == "":
		return true
	}
	for _, text := range r.texts() {
		if strings.Contains(strings.ToLower(*text), q.Text) {
			return true
		}
	}
	return false
}
