package store

import (
	"log/slog"
	"time"
)

// progressEvery is the minimum interval between progress messages, and the delay before the first.
const progressEvery = 3 * time.Second

// Progress logs the progress and estimated remaining time of a slow startup. A fast startup logs
// nothing. Progress is not safe for concurrent use.
type Progress struct {
	log           *slog.Logger
	step          string
	begun, logged time.Time
}

// Count is the progress on one kind of item.
type Count struct {
	Of          string // plural name of the items, used as a log key
	Done, Total int
}

// NewProgress begins tracking one step of startup.
func NewProgress(log *slog.Logger, step string) *Progress {
	now := time.Now()
	return &Progress{log: log, step: step, begun: now, logged: now}
}

// Tell logs the counts unless it has logged recently. The estimate of the remaining time assumes that
// all items take equally long, whatever their kind.
func (p *Progress) Tell(counts ...Count) {
	now := time.Now()
	if now.Sub(p.logged) < progressEvery {
		return
	}
	p.logged = now
	attrs := []any{"step", p.step}
	done, total := 0, 0
	for _, c := range counts {
		attrs = append(attrs, c.Of, c.Done, c.Of+"_total", c.Total)
		done += c.Done
		total += c.Total
	}
	if done > 0 {
		left := now.Sub(p.begun).Seconds() * float64(total-done) / float64(done)
		attrs = append(attrs, "seconds_left", int(max(left, 0)+0.5))
	}
	p.log.Info("recovering", attrs...)
}
