package standby

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/api/standbyreport"
)

const (
	// settleTime is how long a change must last before it is reported out of turn. A failover or a burst of messages is over
	// by then. It is also the pause after a report that has failed.
	settleTime = 5 * time.Second
	// reportTimeout limits a report, which waits while the primary has no majority.
	reportTimeout = 20 * time.Second
	// farewellTimeout limits the last report, so that a dead primary does not delay the end of the standby.
	farewellTimeout = 2 * time.Second
)

// hostName returns the name by which people know the standby.
func hostName() string {
	name, _ := os.Hostname() // without a name, the ID still tells standbys apart
	return cmp.Or(name, "unknown")
}

// reporter tells the primary how the standby does (package standbyreport).
type reporter struct {
	current func() (r standbyreport.Report, isKnown bool)
	send    func(context.Context, standbyreport.Report) error
	log     *slog.Logger
}

// Report reports to the primary until ctx ends, and then reports that the standby stops. No round waits for a report.
func (f *Follower) Report(ctx context.Context) {
	name, started := hostName(), time.Now()
	dir, err := filepath.Abs(f.Dir)
	if err != nil {
		dir = f.Dir
	}
	var made time.Time // of the report that current has returned last
	current := func() (standbyreport.Report, bool) {
		s := f.Status()
		made = f.clock.now()
		r := s.report(started, made)
		r.Name, r.Dir = name, dir
		return r, !s.LastRound.IsZero()
	}
	send := func(ctx context.Context, r standbyreport.Report) error {
		return f.WithPrimary(ctx, func(node *nodeclient.Client) error {
			// The primary adds the ages to the time of arrival, so they must include the search for a node that answers.
			sent := r
			sent.PointAge = max(r.PointAge+f.clock.now().Sub(made).Milliseconds(), 0)
			return node.Do(ctx, http.MethodPut, nodeclient.Path("standbys", f.Status().ID), sent, nil)
		})
	}
	reporter{current, send, f.Log}.run(ctx)
}

// report returns the parts of a report that follow from the status. now is by the clock that dates the points.
func (s *Status) report(started, now time.Time) standbyreport.Report {
	r := standbyreport.Report{
		Interval: s.Interval.Milliseconds(), Keep: s.Keep.Milliseconds(), Exclude: s.Exclude,
		HasPoint: s.Point.Number != 0, Lacking: s.Lacking, More: s.More, Error: cmp.Or(s.RoundError, s.UpkeepError), Lost: s.Lost,
	}
	age := time.Since(started)
	if r.HasPoint {
		age = now.Sub(s.Point.Began)
	}
	r.PointAge = max(age.Milliseconds(), 0)
	for _, q := range s.Behind {
		r.Behind = append(r.Behind, standbyreport.Queue{Vhost: q.Source.Vhost, Name: q.Source.Name, Lacking: q.Lacking})
	}
	for _, q := range s.Stale {
		r.Stale = append(r.Stale, standbyreport.Queue{Vhost: q.Source.Vhost, Name: q.Source.Name})
	}
	return r
}

// A report's list of queues counts as cut only if it has the full length, so the status must not cut its lists shorter.
const _ = uint(mostBehind - standbyreport.MostQueues)

// gist returns what must not wait for the next regular report, because findings depend on it.
func gist(r standbyreport.Report) string { return fmt.Sprint(r.State(), r.Stale, r.Lost) }

func (p reporter) run(ctx context.Context) {
	var (
		sent    standbyreport.Report // the last one that the primary has stored
		sentAt  time.Time
		agreed  = time.Now() // when the primary last knew the gist, or a report failed
		failing bool
	)
	tick := time.NewTicker(time.Second / 4)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			if !sentAt.IsZero() {
				p.sayFarewell(ctx)
			}
			return
		}
		r, isKnown := p.current()
		if !sentAt.IsZero() && gist(r) == gist(sent) && time.Since(sentAt) < standbyreport.Every {
			agreed = time.Now()
			continue
		}
		isGoodNews := r.State() == standbyreport.Current && sent.State() != standbyreport.Current && !failing
		if !isKnown || (time.Since(agreed) < settleTime && !isGoodNews) {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, reportTimeout)
		err := p.send(limited, r)
		cancel()
		agreed = time.Now()
		if err == nil {
			sent, sentAt = r, agreed
		} else if !failing && r.Error == "" && ctx.Err() == nil { // otherwise the log has the cause already
			p.log.Warn("the primary has not stored the standby's report, which is repeated until it does", slog.String("error", oneLine(err)))
		}
		failing = err != nil
	}
}

// sayFarewell lets the primary tell at once that this standby no longer protects it.
func (p reporter) sayFarewell(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewellTimeout)
	defer cancel()
	r, _ := p.current()
	r.Ended = true
	_ = p.send(ctx, r) // the primary also misses a standby that is silent
}
