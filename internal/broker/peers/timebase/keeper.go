package timebase

import (
	"fmt"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/plumbing/tick"
)

const (
	// checkInterval is the time after which a step of the wall clock is on the disk.
	checkInterval = time.Second
	// refreshInterval is the largest age of the record. A start with a wrong wall clock has nothing better than the
	// recorded time, so a crash can delay timers by this much beyond the downtime.
	refreshInterval = time.Minute
)

// Host is the node's data directory.
type Host interface {
	// HasTimes reports whether the start has found anything that may expire or come due.
	HasTimes() bool
	// ReadClock returns what WriteClock has written last, or nil.
	ReadClock() ([]byte, error)
	// WriteClock replaces the record, atomically and durably.
	WriteClock([]byte) error
}

// Clock is the steady clock; see steady.Process.
type Clock interface {
	Read() steady.Reading
	Claim() bool
	Step(time.Duration)
}

// Keeper sets the clock at a start, and keeps the record for the next one. Call Serve, Join and Run in this order.
type Keeper struct {
	node     *peer.Node
	host     Host
	clock    Clock
	first    bool         // no other node of this process has used the clock
	joinedAt atomic.Int64 // the time to which Join has set the clock, in Unix ns, or 0

	last    record // written, unless failing
	failing bool
}

// Open continues the clock of the previous process. It must precede every comparison of a stored time with the clock.
func Open(node *peer.Node, host Host, clock Clock) (*Keeper, error) {
	content, err := host.ReadClock()
	if err != nil {
		return nil, fmt.Errorf("reading the record of the clock: %w", err)
	}
	last, intact := parseRecord(content)
	if content != nil && !intact {
		node.Log().Warn("the record of the clock is damaged: timers start from the wall clock")
	}
	k := &Keeper{node: node, host: host, clock: clock, first: clock.Claim(), last: last}
	if k.first && intact && host.HasTimes() {
		now := clock.Read()
		by := time.Duration(last.Steady-now.Steady) + elapsed(last.Reading, now)
		if by.Abs() > steady.Tolerance { // or the small errors of many starts would add up
			k.step(by, "the previous run")
		}
	}
	k.save()
	return k, nil
}

// step moves the clock, and warns unless the difference is small.
func (k *Keeper) step(by time.Duration, source string) {
	k.clock.Step(by)
	if by.Abs() <= steady.Tolerance {
		return
	}
	k.node.Log().Warn("the wall clock is or was wrong: timers continue another clock, so that nothing expires early; "+
		"to adopt the wall clock, see amqpd help reference/cluster#clocks",
		"clock_of", source, "wall_clock_ahead", k.clock.Read().Skew().Round(time.Second))
}

// Run keeps the record current until done is closed.
func (k *Keeper) Run(done <-chan struct{}) {
	for {
		select {
		case <-done:
			k.save()
			return
		case <-tick.Next(checkInterval):
		}
		if k.failing || k.outdated() {
			k.save()
		}
	}
}

func (k *Keeper) outdated() bool {
	now := k.clock.Read()
	stepped := (now.Skew() - k.last.Skew()).Abs() > steady.Tolerance
	old := time.Duration(now.Steady-k.last.Steady) >= refreshInterval
	return stepped || old
}

// save writes the record. A failure does not stop the node, which must be able to run on a full disk.
func (k *Keeper) save() {
	k.last.Reading = k.clock.Read()
	err := k.host.WriteClock(k.last.encode())
	if err != nil && !k.failing {
		k.node.Log().Warn("the record of the clock cannot be written now", "error", err)
	}
	k.failing = err != nil
}
