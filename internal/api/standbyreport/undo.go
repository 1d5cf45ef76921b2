package standbyreport

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"amqpd/internal/cluster/meta"
)

// Loss is a purge or deletion that somebody considers.
type Loss struct {
	Vhost   string
	Queues  []*meta.Queue
	IsVhost bool // the virtual host is deleted, and Queues are all its queues

	Now int64 // Unix ms
	// MaySeeStandby is false for a tenant, who learns neither the standby's host nor its directory.
	MaySeeStandby bool
}

// Undo says whether a standby could undo a loss. It is empty if the cluster has no standby.
type Undo struct {
	Text string `json:"text,omitempty"` // sentences for the person who decides
	// The other fields are set only if a standby has the messages of at least one of the queues.
	Command string `json:"command,omitempty"`
	Point   int64  `json:"point,omitempty"` // what was confirmed before this time comes back; Unix ms
	Until   int64  `json:"until,omitempty"` // the standby keeps the point at least until this time; Unix ms

	covered int // the number of queues that the command brings back
}

// Undo returns the answer of the standby that would bring back most, or else of the one that has reported last.
func (l Loss) Undo(records []Record) Undo {
	records = slices.SortedFunc(slices.Values(records), func(a, b Record) int { return cmp.Compare(b.Received, a.Received) })
	var best Undo
	for i := range records {
		u := l.undoBy(&records[i])
		if i == 0 || cmp.Or(cmp.Compare(u.covered, best.covered), cmp.Compare(u.Point, best.Point)) > 0 {
			best = u
		}
	}
	return best
}

// obstacles says why a standby in a state is not to be relied on. Its earlier points may still help, but the report does not
// say which queues those have.
var obstacles = map[State]string{
	Copying: "has not finished its first copy",
	Behind:  "is behind",
	Failing: "reports an error",
	Stopped: "has stopped",
	Silent:  "has stopped reporting",
}

func (l Loss) undoBy(r *Record) Undo {
	standby := "the standby"
	if l.MaySeeStandby {
		standby += " on " + r.Name
	}
	until := r.PointTime() + r.Keep
	obstacle := obstacles[r.StateAt(l.Now)]
	if obstacle == "" && until < l.Now+Every.Milliseconds() {
		obstacle = "keeps its points only briefly"
	}
	if obstacle != "" {
		return Undo{Text: fmt.Sprintf("Do not count on undoing this: %s %s.", standby, obstacle)}
	}
	covered, gap := l.coveredBy(r)
	if len(covered) == 0 {
		if gap == "" { // there is no queue
			return Undo{}
		}
		return Undo{Text: fmt.Sprintf("Do not count on undoing this with %s: %s.", standby, gap)}
	}
	u := Undo{Command: l.command(r, covered), Point: r.PointTime(), Until: until, covered: len(covered)}
	u.Text = fmt.Sprintf("Until %s, an administrator can undo this with %s. By its last report, it has the messages that were confirmed before %s; "+
		"newer ones may be lost.", utc(until, "2006-01-02 15:04"), standby, utc(u.Point, time.TimeOnly))
	if others := len(l.Queues) - len(covered); others > 0 {
		u.Text += fmt.Sprintf(" That does not hold for %d of the %d queues: %s.", others, len(l.Queues), gap)
	}
	return u
}

func utc(ms int64, layout string) string { return time.UnixMilli(ms).UTC().Format(layout) + " UTC" }

// coveredBy returns the names of the queues whose messages the standby has, and says what is wrong with the first of the others.
func (l Loss) coveredBy(r *Record) (covered []string, gap string) {
	exclude := regexp.MustCompile(r.Exclude) // Records has checked the pattern
	for _, q := range l.Queues {
		reason := ""
		switch {
		case isTemporary(q):
			reason = "is exclusive or temporary"
		case r.Exclude != "" && exclude.MatchString(q.Name):
			reason = "is excluded from the copy"
		case q.ID > r.LastQueue:
			reason = "is newer than the last point that the standby has reported"
		case len(r.Stale) >= MostQueues || slices.ContainsFunc(r.Stale, func(s Queue) bool { return s.Vhost == q.Vhost && s.Name == q.Name }):
			reason = "may have only an old copy, because a node was down"
		default:
			covered = append(covered, q.Name)
			continue
		}
		gap = cmp.Or(gap, fmt.Sprintf("the queue %q %s", q.Name, reason))
	}
	return covered, gap
}

// isTemporary reports whether a backup leaves a queue out (Includes in internal/broker/backup), or cannot restore it by name.
func isTemporary(q *meta.Queue) bool {
	isNamedByBroker := strings.HasPrefix(q.Name, "amq.")
	return q.Exclusive || q.Retired() || (isNamedByBroker && (!q.Durable || q.AutoDelete))
}

// command returns the command that restores the last point before now. The time is that of the standby's clock. It is early
// by the time that the report has travelled, so the command cannot choose a point after the loss.
func (l Loss) command(r *Record, queues []string) string {
	at := time.UnixMilli(r.Clock + l.Now - r.Received).UTC().Format("2006-01-02T15:04:05.000Z")
	dir := "DIR"
	if l.MaySeeStandby {
		dir = shellWord(r.Dir)
	}
	words := []string{"amqpd restore", dir, "--at", at}
	if l.IsVhost || l.Vhost != "/" {
		words = append(words, "--vhost", shellWord(l.Vhost))
	}
	if l.IsVhost { // without the flag, a second restore would leave out what was deleted since the first
		words = append(words, "--overwrite")
	} else {
		for _, name := range queues {
			words = append(words, "--queue", shellWord(name))
		}
	}
	return strings.Join(append(words, "--append --url URL"), " ")
}

var plainWord = regexp.MustCompile(`^[\w./:@-]+$`)

// shellWord quotes a name, so that a shell takes it literally. Any client can choose the name of a queue.
func shellWord(name string) string {
	if plainWord.MatchString(name) {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}
