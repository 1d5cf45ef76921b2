package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Result is what a run measured, without its warm-up.
type Result struct {
	Broker    string  `json:"broker"` // product and version
	Address   string  `json:"address"`
	Seconds   float64 `json:"seconds"`
	Published float64 `json:"published_per_second"` // confirmed, if the producers use confirms
	Delivered float64 `json:"delivered_per_second"`
	// CPU is the broker's CPU time in microseconds for each message that was delivered or, without consumers,
	// published. It is 0 if the broker's processes are not known.
	CPU            float64  `json:"cpu_us_per_message,omitempty"`
	Latency        *Latency `json:"delivery_latency,omitempty"` // only if the producers are paced
	ConfirmLatency *Latency `json:"confirm_latency,omitempty"`
	ProducerShares *Shares  `json:"producer_shares,omitempty"` // only if there are several, like the next
	ConsumerShares *Shares  `json:"consumer_shares,omitempty"`
	Warnings       []string `json:"warnings,omitempty"`
}

// Shares says how evenly a broker served several clients: the fewest and the most messages of one, in percent of the mean.
type Shares struct {
	Least float64 `json:"least_percent"`
	Most  float64 `json:"most_percent"`
}

// sharesOf returns the shares of the counts' growth, or nil if there is nothing to compare.
func sharesOf(was, now []int64) *Shares {
	grown, total := make([]int64, len(now)), int64(0)
	for i := range now {
		grown[i] = now[i] - was[i]
		total += grown[i]
	}
	if len(grown) < 2 || total == 0 {
		return nil
	}
	percent := 100 * float64(len(grown)) / float64(total)
	return &Shares{float64(slices.Min(grown)) * percent, float64(slices.Max(grown)) * percent}
}

// Progress is the state of a run, with the rates of its last second or so.
type Progress struct {
	Address              string // the broker's
	Left                 time.Duration
	Published, Delivered float64
}

// run is one scenario on one broker.
type run struct {
	*topology
	broker           *Broker
	began            time.Time
	warmUp, duration time.Duration
	producers        []*producer
	consumers        []*consumer

	latency, confirmLatency histogram
	blocked                 atomic.Bool
}

// Runner runs scenarios on one broker. *Broker is one.
type Runner interface {
	Address() string
	Run(ctx context.Context, s *Scenario, duration time.Duration, progress func(Progress)) (Result, error)
}

// Compare runs a scenario several times on each broker, and returns each one's run with the median rate. The brokers take
// turns, because a machine's speed drifts.
func Compare(ctx context.Context, brokers []Runner, s *Scenario, rounds int, duration time.Duration, progress func(Progress)) (Row, error) {
	runs := make([][]Result, len(brokers))
	for turn := range rounds * len(brokers) {
		i := (turn + turn/len(brokers)) % len(brokers) // neither always goes first
		result, err := brokers[i].Run(ctx, s, duration, progress)
		if err != nil {
			return Row{}, fmt.Errorf("%s on %s: %w", s.Name, brokers[i].Address(), err)
		}
		runs[i] = append(runs[i], result)
	}
	row := Row{Scenario: *s}
	for _, results := range runs {
		slices.SortFunc(results, func(a, b Result) int { return cmp.Compare(a.rate(s), b.rate(s)) })
		row.Results = append(row.Results, results[rounds/2])
	}
	return row, nil
}

// Run runs a scenario that has passed Check, for a short warm-up and then for duration. It calls progress about once
// a second. It deletes what it has declared, also after an error or when ctx ends.
func (b *Broker) Run(ctx context.Context, s *Scenario, duration time.Duration, progress func(Progress)) (result Result, err error) {
	r := &run{topology: newTopology(s), broker: b, warmUp: min(duration/5, time.Second), duration: duration}
	c, err := b.dial(ctx, "", protocol091)
	if err != nil {
		return result, err
	}
	defer func() {
		if left := r.remove(context.WithoutCancel(ctx), b); left != nil {
			err = errors.Join(err, fmt.Errorf("the queues %s.* may be left: %w", r.prefix, left))
		}
	}()
	err = r.declare(ctx, c, duration)
	if c.close(); err != nil {
		return result, fmt.Errorf("declaring the queues: %w", err)
	}
	var conns []*conn
	defer func() {
		for _, c := range conns {
			_ = c.nc.Close()
		}
	}()
	for n := range s.Consumers + s.Producers {
		address := b.ProducersAt
		if n < s.Consumers {
			address = b.ConsumersAt
		}
		c, err := b.dial(ctx, address, s.Protocol)
		if err == nil {
			conns = append(conns, c)
			err = r.addClient(c, n)
		}
		if err != nil {
			return result, fmt.Errorf("client %d of %d: %w", n+1, s.Consumers+s.Producers, err)
		}
	}
	result, err = r.load(ctx, b, progress)
	result.Broker, result.Address = c.product, b.Address()
	return result, err
}

// addClient makes c client n. The consumers come first, so that they miss nothing.
func (r *run) addClient(c *conn, n int) error {
	if n < r.Consumers {
		k, err := newConsumer(r, c, n)
		r.consumers = append(r.consumers, k)
		return err
	}
	p, err := newProducer(r, c, n-r.Consumers)
	r.producers = append(r.producers, p)
	return err
}

// load runs the clients and measures. The first error of a client ends the run; errors while they stop do not count.
func (r *run) load(ctx context.Context, b *Broker, progress func(Progress)) (Result, error) {
	ctx, stop := context.WithCancelCause(ctx)
	var producing, consuming sync.WaitGroup
	r.began = time.Now()
	for _, c := range r.consumers {
		consuming.Go(func() { stop(c.consume()) })
	}
	for n, p := range r.producers {
		producing.Go(func() {
			stop(p.readConfirms())
			close(p.read)
		})
		producing.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = p.nc.SetDeadline(time.Now().Add(closeTimeout)) })() // it may be blocked
			stop(p.publish(ctx, time.Duration(n)*time.Second/time.Duration(max(r.Rate*r.Producers, 1))))
			p.beginClose()
		})
	}
	result, err := r.measure(ctx, b, progress)
	stop(nil)
	producing.Wait()
	for _, c := range r.consumers {
		consuming.Go(c.beginClose)
	}
	consuming.Wait()
	result.Latency, result.ConfirmLatency = r.latency.summary(), r.confirmLatency.summary()
	return result, err
}

// record adds the latency of a message that was due at stamp, unless that was during the warm-up.
func (r *run) record(to *recorder, stamp time.Duration, arrived time.Time) {
	if stamp >= r.warmUp {
		to.add(arrived.Sub(r.began) - stamp)
	}
}

// sample is the totals of a run at one moment.
type sample struct {
	at                            time.Duration // since the run began
	published, delivered, refused int64
	byProducer, byConsumer        []int64
}

func (r *run) sample() sample {
	s := sample{at: time.Since(r.began)}
	for _, p := range r.producers {
		n := p.published()
		s.published, s.refused, s.byProducer = s.published+n, s.refused+p.refused.Load(), append(s.byProducer, n)
	}
	for _, c := range r.consumers {
		n := c.delivered.Load()
		s.delivered, s.byConsumer = s.delivered+n, append(s.byConsumer, n)
	}
	return s
}

// ratesSince returns the messages published and delivered per second.
func (s sample) ratesSince(was sample) (published, delivered float64) {
	seconds := (s.at - was.at).Seconds()
	return float64(s.published-was.published) / seconds, float64(s.delivered-was.delivered) / seconds
}

// measure waits for the warm-up and then for the run's duration.
func (r *run) measure(ctx context.Context, b *Broker, progress func(Progress)) (Result, error) {
	wait(ctx, time.After(r.warmUp))
	first := r.sample()
	cpuBefore, _ := b.cpuTime() // if this fails, so does the second call
	last, end := first, first.at+r.duration
	for last.at < end && ctx.Err() == nil {
		wait(ctx, time.After(min(end-last.at, time.Second)))
		now := r.sample()
		published, delivered := now.ratesSince(last)
		progress(Progress{b.Address(), max(end-now.at, 0), published, delivered})
		last = now
	}
	cpu, err := b.cpuTime()
	if err = errors.Join(context.Cause(ctx), err); err != nil {
		return Result{}, err
	}
	result := Result{Seconds: (last.at - first.at).Seconds()}
	result.Published, result.Delivered = last.ratesSince(first)
	result.ProducerShares, result.ConsumerShares = sharesOf(first.byProducer, last.byProducer), sharesOf(first.byConsumer, last.byConsumer)
	if rate := result.rate(r.Scenario); rate > 0 {
		result.CPU = float64((cpu - cpuBefore).Microseconds()) / (rate * result.Seconds)
	}
	result.Warnings = r.warnings(&result, last.refused)
	return result, nil
}

// rate returns the rate by which brokers are compared: that of deliveries, if there are consumers.
func (r *Result) rate(s *Scenario) float64 {
	if s.Consumers > 0 {
		return r.Delivered
	}
	return r.Published
}

// warnings says why a result may not mean what it seems to.
func (r *run) warnings(result *Result, refused int64) (list []string) {
	if r.blocked.Load() {
		list = append(list, "the broker blocked a producer, as it does during a memory or disk alarm")
	}
	if refused > 0 {
		list = append(list, fmt.Sprintf("the broker refused %d messages", refused))
	}
	const slack = 0.9
	if wanted := float64(r.Rate * r.Producers); (result.Published + float64(r.Producers)/result.Seconds) < slack*wanted {
		list = append(list, fmt.Sprintf("the producers did not reach their %.0f messages a second", wanted))
	}
	if r.Consumers > 0 && result.Delivered+float64(1+r.Backlog)/result.Seconds < slack*result.Published {
		list = append(list, "the consumers fell behind, so a backlog grew")
	}
	return list
}
