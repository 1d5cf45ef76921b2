package clientrate

import "slices"

const (
	maxRejecters = 4         // clients of one queue
	rejectionGap = 3_600_000 // ms without a rejection, after which the next one begins a new run

	// A run of rejections has a score. Each rejection adds one, up to maxScore, and each acknowledgement takes away
	// ackWeight. So a run lasts while nine of ten messages are rejected, and ten acknowledgements in a row end any run.
	ackWeight = 9
	maxScore  = 10 * ackWeight
)

// RejectionRun describes a period in which one client has rejected all or nearly all of the messages that it settled.
// Nodes exchange it, so its fields keep their names.
type RejectionRun struct {
	By              Identity
	Rejected, Acked int
	First, Last     int64 // the times of the first and the last rejection
	Requeued        bool  // the last rejection has returned its messages to the queue
}

type scoredRun struct {
	RejectionRun
	connection string // of the last rejection
	score      int
}

// Rejections follows the clients that reject the messages of one queue. The zero value is ready for use.
type Rejections struct {
	LastDiscarder Identity // the last client that has rejected a message without requeueing it

	runs []scoredRun
}

// HasRuns reports whether Ack has anything to do. r may be nil.
func (r *Rejections) HasRuns() bool { return r != nil && len(r.runs) > 0 }

func (r *Rejections) indexOf(by *Client) int {
	return slices.IndexFunc(r.runs, func(run scoredRun) bool { return run.By == by.Identity })
}

// Reject notes that a client has rejected n messages.
func (r *Rejections) Reject(now int64, by *Client, n int, requeued bool) {
	if !requeued {
		r.LastDiscarder = by.Identity
	}
	i := r.indexOf(by)
	if i < 0 {
		i = r.makeRoom()
	}
	run := &r.runs[i]
	if run.By != by.Identity || run.Rejected == 0 || now-run.Last > rejectionGap {
		*run = scoredRun{RejectionRun: RejectionRun{By: by.Identity, First: now}}
	}
	run.Rejected += n
	run.Last, run.Requeued, run.connection = now, requeued, by.Connection
	run.score = min(run.score+n, maxScore)
}

// makeRoom returns the index for a new run. If the list is full, the shortest run gives way, so that a large fleet of
// failing clients does not keep displacing the runs that are long enough to be reported.
func (r *Rejections) makeRoom() (shortest int) {
	if len(r.runs) < maxRejecters {
		r.runs = append(r.runs, scoredRun{})
		return len(r.runs) - 1
	}
	for i := range r.runs {
		if r.runs[i].Rejected < r.runs[shortest].Rejected {
			shortest = i
		}
	}
	return shortest
}

// Ack notes that a client has acknowledged n messages. Two workers on one host can have the same Identity, so the
// acknowledgements of a connection that was already open do not excuse the connection that rejects.
func (r *Rejections) Ack(now int64, by *Client, n int) {
	i := r.indexOf(by)
	if i < 0 || !by.follows(r.runs[i].connection, r.runs[i].Last, now) {
		return
	}
	run := &r.runs[i]
	run.Acked += n
	run.score -= n * ackWeight
	if run.score <= 0 {
		r.runs = slices.Delete(r.runs, i, i+1)
	}
}

// Runs returns the runs that have not ended, and forgets those whose client has been quiet for long.
func (r *Rejections) Runs(now int64) (runs []RejectionRun) {
	r.runs = slices.DeleteFunc(r.runs, func(run scoredRun) bool { return now-run.Last > rejectionGap })
	for i := range r.runs {
		runs = append(runs, r.runs[i].RejectionRun)
	}
	return runs
}
