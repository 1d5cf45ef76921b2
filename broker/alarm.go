package broker

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/amqp"
)

// Alarm is a reason to stop publishers.
type Alarm uint8

// The alarms of a node (amqp-behaviour §10).
const (
	AlarmMemory Alarm = 1 << iota
	AlarmDisk
)

// alarmReasons are the texts of connection.blocked, by the set of alarms.
var alarmReasons = map[Alarm]string{
	AlarmMemory:             "low on memory",
	AlarmDisk:               "low on disk",
	AlarmMemory | AlarmDisk: "low on disk & memory",
}

// alarms holds which alarms are on. Publishers look at active per message and
// wait on cleared.
type alarms struct {
	active atomic.Uint32 // the set of Alarms that are on, here or on another node

	mu      sync.Mutex
	own     Alarm         // guarded by mu: those of this node, as SetAlarm was told
	full    bool          // guarded by mu: the log has no space, which is a disk alarm too
	others  Alarm         // guarded by mu: those of others of its cluster
	cleared chan struct{} // guarded by mu: closed when the last alarm goes off; nil while none is on
	ended   bool          // guarded by mu: the broker stops, no alarm goes on any more
}

// SetAlarm turns an alarm on or off. Connections that publish while one is on
// are not read from until all are off, on every node of a cluster; the others go on
// (amqp-behaviour §10).
func (b *Broker) SetAlarm(a Alarm, on bool) {
	s := &b.alarms
	s.mu.Lock()
	if s.own &^= a; on {
		s.own |= a
	}
	s.mu.Unlock()
	b.tellAlarms()
	if a == AlarmMemory && on {
		b.endUnfinished()
	}
}

// tellAlarms has the alarms act that are on, here and on the other nodes. Where they change
// while those are told, it tells them again: what another goroutine said may have come before.
func (b *Broker) tellAlarms() {
	s := &b.alarms
	for told, some := Alarm(0), false; ; some = true {
		s.mu.Lock()
		own := s.mine()
		s.set()
		s.mu.Unlock()
		if b.cluster == nil || some && own == told {
			return
		}
		_ = b.cluster.Tell([]byte{byte(own)})
		told = own
	}
}

// mine is the set of alarms of this node. REQUIRES mu.
func (s *alarms) mine() Alarm {
	if s.full {
		return s.own | AlarmDisk
	}
	return s.own
}

// spaceChanged tells watchSpace. It never blocks.
func (b *Broker) spaceChanged() {
	select {
	case b.space <- struct{}{}:
	default:
	}
}

// watchSpace has an alarm on while the log has no space. Publishers are blocked then as by any
// alarm. One that waits for a confirm is told as well, because the confirm may not come before
// somebody makes space.
func (b *Broker) watchSpace() {
	for {
		select {
		case <-b.space:
		case <-b.done:
			return
		}
		full := b.store.Full()
		b.alarms.mu.Lock()
		b.alarms.full = full
		b.alarms.mu.Unlock()
		b.tellAlarms()
		for _, c := range b.connections() {
			if !full {
				c.tell(c.sayUnblocked)
			} else if _, waits := c.firstAwaited(); waits {
				c.tell(c.sayFull)
			}
		}
	}
}

// hearAlarms takes over the alarms of the other nodes.
func (b *Broker) hearAlarms() {
	var others Alarm
	for _, m := range b.cluster.Members() {
		if !m.Self && m.Present && len(m.News) > 0 {
			others |= Alarm(m.News[0])
		}
	}
	s := &b.alarms
	s.mu.Lock()
	defer s.mu.Unlock()
	s.others = others
	s.set()
}

// end turns all alarms off for good, so that blocked connections hear that the
// broker stops.
func (s *alarms) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	s.set()
}

// set has the alarms act that are on. REQUIRES mu.
func (s *alarms) set() {
	now := s.mine() | s.others
	if s.ended {
		now = 0
	}
	was := Alarm(s.active.Swap(uint32(now)))
	if was == 0 && now != 0 {
		s.cleared = make(chan struct{})
	}
	if was != 0 && now == 0 {
		close(s.cleared)
		s.cleared = nil
	}
}

// wait returns the reason of the alarms that are on and a channel that closes
// when all are off; ok is false when none is on.
func (s *alarms) wait() (reason string, cleared <-chan struct{}, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cleared == nil {
		return "", nil, false
	}
	return alarmReasons[Alarm(s.active.Load())], s.cleared, true
}

// blockOnAlarm holds a connection that publishes while an alarm is on: nothing
// is read from it until all are off. Messages that it sent before are dealt with
// first. An operator can close it meanwhile.
func (c *conn) blockOnAlarm() error {
	if c.b.alarms.active.Load() == 0 {
		return nil
	}
	reason, cleared, on := c.b.alarms.wait()
	if !on {
		return nil
	}
	c.sayBlocked(reason)
	c.settleBatch()
	c.heldBack(true)
	for on && c.state != closing {
		if err := c.hold(cleared); err != nil {
			return err
		}
		_, cleared, on = c.b.alarms.wait()
	}
	c.sayUnblocked()
	return nil
}

// throttle waits as long as the store takes no publishes. If that is for want of disk space the
// client hears of it.
func (c *conn) throttle() {
	c.b.store.ThrottleTelling(func() {
		c.sayFull()
		c.out.flush()
	})
}

// sayFull tells that the disk is full, if it is.
func (c *conn) sayFull() {
	if c.b.store.Full() {
		c.sayBlocked(alarmReasons[AlarmDisk])
	}
}

// sayBlocked tells a client that wants to know that an alarm is on, once.
func (c *conn) sayBlocked(reason string) {
	if c.caps.blockedNotify && !c.toldBlocked && c.state != closing {
		c.toldBlocked = true
		c.Send(0, &amqp.ConnectionBlocked{Reason: reason})
	}
}

// sayUnblocked tells a client that was told of alarms that none is on any more.
func (c *conn) sayUnblocked() {
	if _, _, on := c.b.alarms.wait(); !on && c.toldBlocked && c.state != closing {
		c.toldBlocked = false
		c.Send(0, &amqp.ConnectionUnblocked{})
	}
}

const (
	// unfinishedShare is the part of the memory limit, one of so many, from which on
	// unfinished messages are to blame for an alarm.
	unfinishedShare = 4
	// txMessageOctets is about what a message in a transaction takes beside its bytes.
	txMessageOctets = 400
)

// noteUnfinished records the memory that the client has tied up: held bytes of incomplete messages in
// the codec, plus open transactions.
func (c *conn) noteUnfinished(held int) {
	for _, ch := range c.open { // only the reader changes this list, so it needs no lock here
		if ch.tx != nil {
			held += ch.tx.octets
		}
	}
	if c.unfinished.Load() != int64(held) {
		c.unfinished.Store(int64(held))
	}
}

// endUnfinished is called when the memory runs low. While an alarm is on nothing is read
// from who publishes, so nobody can end what he has begun. Where that is what takes the memory,
// the alarm would stay for ever: the connections with most of it are closed.
func (b *Broker) endUnfinished() {
	most, sum := int64(b.Limits().Memory/unfinishedShare), int64(0)
	conns := b.connections()
	for _, c := range conns {
		sum += c.unfinished.Load()
	}
	if most == 0 || sum <= most {
		return
	}
	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(b.unfinished.Load(), a.unfinished.Load()) })
	n := 0
	for ; n < len(conns) && sum > most/2; n++ {
		sum -= conns[n].unfinished.Load()
	}
	b.log.Warn("closing connections: unfinished messages take the memory", slog.Int("connections", n))
	forceClose(conns[:n], "low on memory, and unfinished messages and transactions of this connection take it")
}
