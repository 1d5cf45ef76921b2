package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
)

const (
	statusName = "status.json"
	// mostBehind limits the queues that a status names.
	mostBehind = 10
)

// Status is what a running standby knows about itself. The standby saves it after each round, for amqpd standby status.
type Status struct {
	ID       string        `json:"id"` // of the directory
	Interval time.Duration `json:"interval_ns"`
	Keep     time.Duration `json:"keep_ns"`
	Exclude  string        `json:"exclude,omitempty"`

	Primary   []string `json:"primary,omitempty"` // Options.Addresses, as of the last round that has succeeded
	ClusterID string   `json:"cluster_id,omitempty"`
	Lineage   string   `json:"lineage,omitempty"` // see identity.go
	Cluster   string   `json:"cluster,omitempty"`
	Runs      []string `json:"runs,omitempty"` // the processes that took part in the last round; see archive.Increment

	// Point is the newest complete point, with the times of the latest round that found the primary in that state. Its
	// number is 0 if there is none.
	Point  Point     `json:"point"`
	Oldest time.Time `json:"oldest,omitzero"` // the time of the oldest complete point
	// ClockAhead is the usual lead of the standby's clock over the primary's, by which the next process notices a jump.
	ClockAhead time.Duration `json:"clock_ahead_ns,omitempty"`

	LastRound time.Time `json:"last_round,omitzero"`   // also if it has failed
	Lacking   int64     `json:"lacking"`               // after the last round that has succeeded
	Behind    []Behind  `json:"behind,omitempty"`      // the queues that lack most
	Stale     []Stale   `json:"stale,omitempty"`       // some of the queues whose node is down
	More      int       `json:"more_queues,omitempty"` // how many queues Behind and Stale leave out

	RoundError  string `json:"round_error,omitempty"`  // why the last round failed
	UpkeepError string `json:"upkeep_error,omitempty"` // why files cannot be verified, folded or removed
	Lost        string `json:"lost,omitempty"`         // the points that damage has cost since the standby started
}

// Behind is a queue whose copy lacks entries.
type Behind struct {
	Source  archive.Source `json:"source"`
	Lacking int64          `json:"lacking"`
}

// Status returns the current status.
func (f *Follower) Status() Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.status
	if i := slices.IndexFunc(f.upkeep.points, func(p Point) bool { return p.Complete }); i >= 0 {
		s.Oldest = f.upkeep.points[i].Time
	}
	return s
}

// oneLine returns the text of an error, which may be nil, for the status and the log.
func oneLine(err error) string {
	if err == nil {
		return ""
	}
	return nodeclient.HidePasswords(strings.ReplaceAll(err.Error(), "\n", "; "))
}

// noteRound updates and saves the status after a round, and logs what has changed. REQUIRES turn.
func (f *Follower) noteRound(p Point, failure error) {
	f.mu.Lock()
	s := &f.status
	before := *s
	s.LastRound, s.RoundError = f.clock.now(), oneLine(failure)
	s.ClockAhead = f.clock.aheadOfPrimary()
	if failure == nil {
		s.ClusterID, s.Lineage, s.Cluster = p.ClusterID, p.Lineage, p.Cluster
		s.Lacking, s.Primary, s.Runs = p.Lacking, f.Addresses(), f.runs
		s.listQueues(f.state.behind(), f.state.stale())
		if p.Complete {
			s.Point = p
		}
	}
	after := *s
	f.mu.Unlock()
	switch {
	case failure != nil && after.RoundError != before.RoundError:
		f.Log.Warn("the round has failed, and is repeated", slog.String("error", after.RoundError))
	case failure != nil:
	case p.Complete && (before.RoundError != "" || before.Lacking > 0 || before.LastRound.IsZero()):
		f.Log.Info("the copy is complete", slog.String("cluster", p.Cluster), slog.Uint64("point", p.Number),
			slog.Int64("queues", p.Queues), slog.Int64("messages", p.Messages))
	case p.Lacking > 0 && before.Lacking == 0:
		f.Log.Info("the copy is behind, so rounds follow each other without a pause", slog.Int64("lacking", p.Lacking))
	}
	if len(after.Stale) > 0 && len(before.Stale) == 0 {
		f.Log.Warn("a node of the primary is down, and its queues keep their last copies", slog.String("first", after.Stale[0].Source.String()))
	}
	f.saveStatus()
}

// listQueues names the first queues of both lists, and counts the others.
func (s *Status) listQueues(behind []Behind, stale []Stale) {
	s.Behind, s.Stale = behind[:min(len(behind), mostBehind)], stale[:min(len(stale), mostBehind)]
	s.More = len(behind) + len(stale) - len(s.Behind) - len(s.Stale)
}

// noteUpkeep updates the status after an upkeep.
func (f *Follower) noteUpkeep(failure error) {
	f.mu.Lock()
	isNew := failure != nil && f.status.UpkeepError == ""
	f.status.UpkeepError = oneLine(failure)
	f.mu.Unlock()
	if isNew {
		f.Log.Warn("the upkeep of the directory has failed, and is repeated after each round", slog.String("error", oneLine(failure)))
	}
}

// behind returns the copies that lack entries, starting with the one that lacks most.
func (s *state) behind() (list []Behind) {
	for _, c := range s.copies {
		if c.Lacking > 0 && !c.Down {
			list = append(list, Behind{c.Source, c.Lacking})
		}
	}
	slices.SortFunc(list, func(a, b Behind) int {
		return cmp.Or(cmp.Compare(b.Lacking, a.Lacking), cmp.Compare(a.Source.String(), b.Source.String()))
	})
	return list
}

// saveStatus replaces the status file. No point depends on that file, so it is not synced, and a failure is ignored: the
// running standby also answers on its socket. REQUIRES turn.
func (f *Follower) saveStatus() {
	file, err := os.CreateTemp(f.Dir, partPattern)
	if err != nil {
		return
	}
	defer os.Remove(file.Name())
	if errors.Join(json.NewEncoder(file).Encode(f.Status()), file.Close()) == nil {
		_ = os.Rename(file.Name(), filepath.Join(f.Dir, statusName))
	}
}

func readStatus(dir string) (s Status, err error) {
	text, err := os.ReadFile(filepath.Join(dir, statusName))
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(text, &s)
}

// confirmed returns a point with the times of the latest round that is known to have found the primary in that state.
func (d *Directory) confirmed(p Point, s Status) Point {
	if s.Point.Number == p.Number && s.Point.Time.After(p.Time) {
		p.Began, p.Time = s.Point.Began, s.Point.Time
	}
	return p
}

// Status returns the status of the directory's standby, and whether that standby is running. The status of a standby that has
// ended is the one that it saved last, with the newest complete point that can be read now.
func (d *Directory) Status(ctx context.Context) (s Status, isRunning bool) {
	isRunning = Reach(d.dir).call(ctx, http.MethodGet, statusPath, &s) == nil
	if !isRunning {
		s, _ = readStatus(d.dir) // without the file, the points still say most
	}
	newest, _ := d.Choose(time.Time{})
	s.Point = d.confirmed(newest, s)
	return s, isRunning
}

// Depth is the number of messages that a queue had at a complete point.
type Depth struct {
	Point    uint64    `json:"point"`
	Time     time.Time `json:"time"`
	Messages int64     `json:"messages"`
	Exists   bool      `json:"exists"`
}

// Depths returns the depth of a queue or stream at each complete point since the queue first appeared. It also
// returns the queues that the points have had, as names by virtual host.
func Depths(dir, vhost, queue string) (depths []Depth, known map[string][]string, err error) {
	parts, names := map[string]int64{}, map[archive.Source]bool{}
	d, err := open(dir, func(file storedFile, x *index) {
		if file.isFull {
			clear(parts)
		}
		for _, key := range x.Removed {
			delete(parts, key)
		}
		for i := range x.Changes {
			c := &x.Changes[i]
			delete(parts, c.Key)
			if c.Source.Exchange || c.Source.InTable() {
				continue
			}
			names[archive.Source{Vhost: c.Source.Vhost, Name: c.Source.Name}] = true
			if c.Source.Vhost == vhost && c.Source.Name == queue {
				parts[c.Key] = c.Source.Messages
			}
		}
		now := Depth{Point: x.Number, Time: x.Time, Exists: len(parts) > 0}
		for _, messages := range parts {
			now.Messages += messages
		}
		if x.Complete && (now.Exists || len(depths) > 0) {
			depths = append(depths, now)
		}
	})
	if err != nil {
		return nil, nil, err
	}
	d.Close()
	known = map[string][]string{}
	for name := range names {
		known[name.Vhost] = append(known[name.Vhost], name.Name)
	}
	return depths, known, nil
}
