package timeline

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"amqpd/internal/api/audit"
)

// findingPrefix and the code of a finding's kind are the action of its records. So the trail evicts the beginning and the
// end of a finding in order, and a storm of one kind of finding evicts no other kind.
const findingPrefix = "finding."

// The phases of a finding.
const (
	phaseBegin = "begin"
	phaseWorse = "worse" // its severity has risen
	phaseEnd   = "end"
)

// Why a node did not see a finding end.
const (
	withNode  = "with_node"  // the finding was about the node, and so ended when the node went down
	whileDown = "while_down" // the finding was gone when the node came back
)

// witnessed is the reason of a record that the timeline leaves out. A node that has just started cannot tell when a
// finding began or ended, but a node that ran meanwhile has recorded that.
const witnessed = "witnessed"

// settleTime is how long the rules may need after a start to find again what they had found before.
const settleTime = 30 * time.Second

// Finding is what the timeline keeps of a finding.
type Finding struct {
	ID, Code, Subject, Severity string
	Vhost, Name, Node, User     string
	// IsOwn means that the finding is about this node, or about its view of the cluster. So the node knows the finding
	// without the other nodes, and the finding ends when the node stops.
	IsOwn bool
	// Words returns the texts for users who monitor, and for all others. It is called only if there is something to record.
	Words func() (full, public Words)
}

// Words are the texts of a finding.
type Words struct {
	Summary  string `json:"summary"`
	Evidence string `json:"evidence,omitempty"`
}

// Check is the result of one check of the findings.
type Check struct {
	At       time.Time
	Findings []Finding
	Partial  bool // a node has not answered, so an absent finding may not have ended
	// OldestPeer is when the longest running of the other nodes that record findings started, or zero if there is none.
	OldestPeer time.Time
}

// note is the data of a finding's record. The record's other fields hold what a query needs: Via has the type of the
// finding's subject, and Severity the highest severity so far.
type note struct {
	ID    string `json:"id"`
	Phase string `json:"phase"`
	Since int64  `json:"since"` // Unix ms
	Words
	Public *Words `json:"public,omitempty"` // if it differs
	IsOwn  bool   `json:"own,omitempty"`
	Unseen string `json:"unseen,omitempty"`
}

// openFinding is a finding whose end has not been recorded.
type openFinding struct {
	record    audit.Record
	note      note
	inherited bool // it is from before the node's start, and no check has found it since
}

// Recorder writes the beginning and the end of findings to a trail. It is not safe for concurrent use.
type Recorder struct {
	trail   *audit.Trail
	started time.Time
	down    time.Time // when the node last stopped or crashed; zero if that is unknown
	open    map[string]*openFinding
}

// NewRecorder returns the recorder of a node that started at the given time. It reads the trail, to take over the findings
// that were open when the node stopped or crashed.
func NewRecorder(trail *audit.Trail, started time.Time) *Recorder {
	rec := &Recorder{trail: trail, started: started, open: map[string]*openFinding{}}
	seen := map[string]bool{}
	// An unreadable trail shows no open findings.
	_ = trail.Each(context.Background(), time.Time{}, time.UnixMilli(math.MaxInt64), func(r *audit.Record) {
		if rec.down.IsZero() && (r.Action == "node.stop" || r.Action == "node.crash") {
			rec.down = r.Time
		}
		if !isFinding(r) {
			return
		}
		var n note
		if json.Unmarshal([]byte(r.Data), &n) != nil || seen[n.ID] {
			return
		}
		seen[n.ID] = true
		if n.Phase != phaseEnd {
			rec.open[n.ID] = &openFinding{record: *r, note: n, inherited: true}
		}
	})
	for _, o := range rec.open {
		if !o.note.IsOwn {
			continue
		}
		at := rec.down
		if !at.After(o.record.Time) { // the record of the stop is missing, or the finding began during the stop
			at = o.record.Time.Add(time.Millisecond)
		}
		o.note.Unseen = withNode
		rec.write(o, phaseEnd, at, false)
	}
	return rec
}

// Record compares a check with the one before, and records the differences.
func (rec *Recorder) Record(c *Check) {
	settling := c.At.Sub(rec.started) < settleTime
	hasWitness := !c.OldestPeer.IsZero() && (c.OldestPeer.Before(rec.down) || rec.started.Sub(c.OldestPeer) > settleTime)
	present := make(map[string]bool, len(c.Findings))
	for i := range c.Findings {
		f := &c.Findings[i]
		present[f.ID] = true
		phase, since := phaseBegin, c.At.UnixMilli()
		if o := rec.open[f.ID]; o != nil {
			o.inherited = false
			if rank(f.Severity) <= rank(o.record.Severity) {
				continue
			}
			phase, since = phaseWorse, o.note.Since
		}
		rec.open[f.ID] = opened(f, since)
		rec.write(rec.open[f.ID], phase, c.At, settling && hasWitness && !f.IsOwn)
	}
	for id, o := range rec.open {
		switch {
		case present[id], c.Partial && !o.note.IsOwn, o.inherited && settling:
		case o.inherited:
			o.note.Unseen = whileDown
			rec.write(o, phaseEnd, rec.started, hasWitness)
		default:
			rec.write(o, phaseEnd, c.At, false)
		}
	}
}

// Inherited returns when each finding began that has been open since before the node's start, in Unix ms by the finding's ID.
func (rec *Recorder) Inherited() map[string]int64 {
	since := map[string]int64{}
	for id, o := range rec.open {
		if o.note.Since < rec.started.UnixMilli() {
			since[id] = o.note.Since
		}
	}
	return since
}

func rank(severity string) int { return slices.Index([]string{info, warning, critical}, severity) }

func opened(f *Finding, since int64) *openFinding {
	full, public := f.Words()
	o := &openFinding{
		record: audit.Record{Action: findingPrefix + f.Code, Via: f.Subject, Severity: f.Severity, Vhost: f.Vhost, Object: f.Name, Node: f.Node, User: f.User},
		note:   note{ID: f.ID, Since: since, Words: full, IsOwn: f.IsOwn},
	}
	if public != full {
		o.note.Public = &public
	}
	return o
}

// write records one phase of a finding, and forgets the finding after its end.
func (rec *Recorder) write(o *openFinding, phase string, at time.Time, isWitnessed bool) {
	r, n := o.record, o.note
	n.Phase = phase
	if phase == phaseEnd {
		n.Evidence = ""
		delete(rec.open, n.ID)
	}
	data, _ := json.Marshal(n) // it has only strings and numbers
	r.Time, r.Data, r.Reason = at, string(data), ""
	if isWitnessed {
		r.Reason = witnessed
	}
	rec.trail.Observe(r)
}
