package shovel

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/amqpclient"
	"amqpd/internal/broker"
)

// blockedAfter is the number of failed probes after which the status calls the shovel blocked. A short hiccup is no finding.
const blockedAfter = 5

// poster posts the messages of one run of an HTTP shovel, and decides what becomes of each.
//
// It never returns a message to its queue in order to try again. The queue would count that return, and drop the message at its
// delivery limit even if only the endpoint is at fault. Instead the poster keeps the message, and applies the limit itself.
type poster struct {
	*endpoint
	transport http.RoundTripper
	log       *slog.Logger
	// awaitLease returns when no other node can be running the shovel, or the context has ended.
	awaitLease func(context.Context) error
	// deadLettering says what the source queue would do with a message now.
	deadLettering func(*amqpclient.Delivery) deadLettering
	forwarded     *atomic.Uint64
	backoff       backoff

	mu                             sync.Mutex
	failing                        map[*posting]struct{} // guarded by mu: the messages that wait for another attempt
	last                           answer                // guarded by mu
	lastAt, loggedAt               time.Time             // guarded by mu
	pending, retries, deadLettered int64                 // guarded by mu
}

// deadLettering describes the source queue.
type deadLettering struct {
	reachesQueue  bool  // a rejected message would arrive in a dead-letter queue
	deliveryLimit int64 // negative for none
}

// posting is a message that the poster holds. Only its own goroutine changes it, under poster.mu if the status shows the field.
type posting struct {
	*amqpclient.Delivery
	id       string
	attempts int       // that have failed
	blamed   int64     // how many of those count towards the delivery limit
	since    time.Time // of the first failure
	answer   string    // to the last attempt
}

// outcome is what becomes of a message.
type outcome uint8

const (
	kept outcome = iota // it stays in the queue
	accepted
	deadLettered
)

// deliver posts a message until the endpoint accepts it, it is to be dead-lettered, or ctx ends. A request that is under way
// goes on until the context requests ends.
func (p *poster) deliver(ctx, requests context.Context, d *amqpclient.Delivery) (result outcome) {
	m := &posting{Delivery: d, id: webhookID(d)}
	p.mu.Lock()
	p.pending++
	p.mu.Unlock()
	defer func() { p.forget(m, result) }()
	for {
		a, made := p.attempt(ctx, requests, m)
		switch {
		case !made:
			return kept
		case a.succeeded():
			return accepted
		case p.givesUp(m, a):
			return deadLettered
		case !sleep(ctx, max(pauseAfterFailures(m.attempts), a.retryAfter)):
			return kept
		}
	}
}

// attempt waits until the shovel may make a request, and makes it. made is false if the shovel has stopped meanwhile.
func (p *poster) attempt(ctx, requests context.Context, m *posting) (a answer, made bool) {
	probe := p.backoff.await(ctx)
	if probe {
		defer p.backoff.endProbe()
	}
	if p.awaitLease(ctx) != nil || ctx.Err() != nil {
		return a, false
	}
	a = p.post(requests, p.transport, m)
	if a.status == 0 && requests.Err() != nil {
		return a, false
	}
	now := time.Now()
	p.backoff.record(a, probe, now)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last, p.lastAt = a, now
	if m.attempts > 0 {
		p.retries++
	}
	return a, true
}

// givesUp records a failed attempt, and reports whether the message is to be dead-lettered. That needs a queue that takes the
// dead letter, because a rejection would otherwise discard the message.
func (p *poster) givesUp(m *posting, a answer) bool {
	text, due := a.String(), slices.Contains(p.deadLetterOn, a.status)
	var source deadLettering
	if due || a.blamesMessage() {
		source = p.deadLettering(m.Delivery)
		m.blamed++
		due = due || (source.deliveryLimit >= 0 && m.blamed > source.deliveryLimit)
	}
	if due && !source.reachesQueue {
		text += "; the message is kept, because no dead-letter queue would get it"
	}
	givesUp, now := due && source.reachesQueue, time.Now()

	p.mu.Lock()
	if m.attempts == 0 {
		m.since = now
	}
	m.attempts++
	m.answer = text
	p.failing[m] = struct{}{}
	logs := now.Sub(p.loggedAt) >= logPause
	if logs {
		p.loggedAt = now
	}
	p.mu.Unlock()
	if logs {
		p.log.Warn("the endpoint of a shovel has not accepted a message", slog.String("answer", text), slog.String("message_id", m.name()),
			slog.Int("attempts", m.attempts), slog.Bool("dead_lettered", givesUp))
	}
	return givesUp
}

// name returns the message's own ID, or else the one that its requests have.
func (m *posting) name() string {
	if len(m.Properties.MessageID) == 0 {
		return m.id
	}
	return headerValue(m.Properties.MessageID)
}

func (p *poster) forget(m *posting, result outcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.failing, m)
	p.pending--
	switch result {
	case accepted:
		p.forwarded.Add(1)
	case deadLettered:
		p.deadLettered++
	}
}

// describe adds the poster's state to the shovel's status. Times are in Unix milliseconds.
func (p *poster) describe(s *broker.LinkStatus) {
	failures, until := p.backoff.state()
	p.mu.Lock()
	defer p.mu.Unlock()
	s.Counters["pending"], s.Counters["forwarded"] = p.pending, int64(p.forwarded.Load())
	s.Counters["retries"], s.Counters["dead_lettered"] = p.retries, p.deadLettered
	if !p.lastAt.IsZero() {
		s.Details["last_answer"], s.Counters["last_answer_at"] = p.last.String(), p.lastAt.UnixMilli()
	}
	if failures > 0 && p.pending > 0 {
		s.Counters["waiting_until"] = until.UnixMilli()
	}
	if failures >= blockedAfter && p.pending > 0 {
		s.Details["blocked"] = "the endpoint is unavailable: " + p.last.String()
	}
	var longest *posting
	for m := range p.failing {
		if longest == nil || m.since.Before(longest.since) {
			longest = m
		}
	}
	if longest != nil {
		s.Details["failing_message_id"], s.Details["failing_answer"] = longest.name(), longest.answer
		s.Counters["failing_since"], s.Counters["failing_attempts"] = longest.since.UnixMilli(), int64(longest.attempts)
	}
}
