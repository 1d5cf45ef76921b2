package timeline

import (
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/api/audit"
)

// namedQueues is how many queues the line of a failover names for each outcome.
const namedQueues = 5

// fateOf returns what a failover has meant for the queue that a query asks about, and false if the viewer may see no such queue.
func fateOf(r *audit.Record, q *Query, v *Viewer) (audit.QueueFate, bool) {
	for _, one := range r.Facts().Queues {
		if one.Name == q.Queue && (q.Vhost == "" || one.Vhost == q.Vhost) && v.enters(one.Vhost) {
			return one, true
		}
	}
	return audit.QueueFate{}, false
}

func (e *Entry) describeFailover(r *audit.Record, q *Query, v *Viewer) {
	e.Subject, e.State = "node "+r.Object, r.Action+" "+r.Detail
	switch r.Action {
	case "failover.down":
		e.Severity, e.Text = warning, "The cluster declared node "+r.Object+" down"
	case "failover.up":
		e.Text = "Node " + r.Object + " is back in the cluster"
	default:
		e.Text = "Node " + r.Object + " restarted before the cluster declared it down"
	}
	if q.Queue != "" {
		one, _ := fateOf(r, q, v)
		e.Vhost = one.Vhost
		e.Text += ": queue " + quoted(one.Name) + " " + fateInWords(one) + "."
		return
	}
	if r.Detail != "" {
		e.Text += ": " + withQueueNames(r, v)
	}
	e.Text += "."
}

func fateInWords(q audit.QueueFate) string {
	switch q.Fate {
	case audit.Moved:
		return "failed over to " + q.To
	case audit.Unavailable:
		return "became unavailable"
	}
	return "became available again"
}

// withQueueNames returns the detail of a failover, which counts the queues for each outcome, as in "2 queues failed over to
// n2; 1 queue became unavailable". It adds to each outcome the first of its queues that the viewer may see.
func withQueueNames(r *audit.Record, v *Viewer) string {
	names := map[string][]string{} // by the words for the outcome
	for _, q := range r.Facts().Queues {
		if v.enters(q.Vhost) {
			names[fateInWords(q)] = append(names[fateInWords(q)], q.Name)
		}
	}
	outcomes := strings.Split(r.Detail, "; ")
	for i, outcome := range outcomes {
		for fate, queues := range names {
			if strings.HasSuffix(outcome, " "+fate) {
				outcomes[i] += firstNames(queues)
			}
		}
	}
	return strings.Join(outcomes, "; ")
}

// firstNames lists the first of some queues in parentheses.
func firstNames(queues []string) string {
	var names []string
	for _, name := range queues[:min(len(queues), namedQueues)] {
		names = append(names, quoted(name))
	}
	more := ""
	if len(queues) > namedQueues {
		more = " and more"
	}
	return fmt.Sprintf(" (%s%s)", strings.Join(names, ", "), more)
}

// isolation finds the times at which a node was frozen or cut off while the rest of the cluster went on. The node then records
// that the cluster has no leader, which is only that node's view. Afterwards the node learns that the cluster had declared it down.
type isolation struct {
	returns []int64         // when the node learned that, in Unix ms
	outages map[int64]int64 // when each finding of a lost majority ended, by its beginning
}

const noMajority = findingPrefix + "no_majority"

// learnedLate reports whether a record is that of a node which hears, on its return, that it was declared down.
func learnedLate(r *audit.Record, recorder string) bool {
	return r.Action == "failover.down" && r.Object == recorder
}

func (i *isolation) note(r *audit.Record, recorder string) {
	switch {
	case learnedLate(r, recorder):
		i.returns = append(i.returns, r.Time.UnixMilli())
	case r.Action == noMajority:
		if i.outages == nil {
			i.outages = map[int64]int64{}
		}
		i.outages[began(r)] = max(i.outages[began(r)], r.Time.UnixMilli())
	}
}

// explains reports whether a record says that the cluster had no leader, at a time when only this node was away.
func (i *isolation) explains(r *audit.Record) bool {
	if r.Action != noMajority {
		return false
	}
	from := began(r)
	return slices.ContainsFunc(i.returns, func(at int64) bool { return from-returnSlack <= at && at <= i.outages[from]+returnSlack })
}

// returnSlack is how far, in milliseconds, a node's return may lie outside the finding. A node that thaws notices both at once.
const returnSlack = 5000
