package broker

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
)

// Alarm is a resource shortage that blocks publishers.
type Alarm uint8

// The alarms of a node (amqp-behaviour §10).
const (
	AlarmMemory Alarm = 1 << iota
	AlarmDisk
)

// alarmReasons maps a set of alarms to the reason in connection.blocked.
var alarmReasons = map[Alarm]string{
	AlarmMemory:             "low on memory",
	AlarmDisk:               "low on disk",
	AlarmMemory | AlarmDisk: "low on disk & memory",
}

// alarms tracks the active alarms. Publishers check active once per read and wait on cleared.
type alarms struct {
	active atomic.Uint32          // set of Alarms that are on anywhere in the cluster
	limits atomic.Pointer[Limits] // thresholds, from SetLimits
	space  chan struct{}          // capacity 1; signals that an alarm went on, or that the store has space again

	mu          sync.Mutex
	own         Alarm         // guarded by mu: this node's alarms, from SetAlarm
	memorySince time.Time     // guarded by mu: when this node's memory alarm last went on
	full        bool          // guarded by mu: the store is out of space, which counts as a disk alarm
	others      Alarm         // guarded by mu: the other nodes' alarms
	cleared     chan struct{} // guarded by mu: closed when the last alarm clears; nil while none is on
	ended       bool          // guarded by mu: the broker is stopping, so alarms stay off
}

// SetAlarm turns an alarm on or off. While any alarm is on, no node of the cluster reads from
// connections that publish. Other connections continue (amqp-behaviour §10).
func (b *Broker) SetAlarm(a Alarm, on bool) {
	s := &b.alarms
	s.mu.Lock()
	was := s.own&a != 0
	if s.own &^= a; on {
		s.own |= a
	}
	if a == AlarmMemory && on && !was {
		s.memorySince = time.Now()
	}
	s.mu.Unlock()
	if on != was {
		b.alarmEvent(a, on)
	}
	b.broadcastAlarms()
	if on && !was {
		b.spaceChanged()
	}
}

// alarmGrace is how long a memory alarm may last before clients are closed for it. Until then, the cause may be
// only that the disk or another node is behind.
const alarmGrace = 3 * time.Second

// relieve frees what it can for this node's alarms, and reports whether one is on.
func (b *Broker) relieve() bool {
	b.alarms.mu.Lock()
	own, since := b.alarms.local(), b.alarms.memorySince
	b.alarms.mu.Unlock()
	if own&AlarmDisk != 0 {
		b.store.CheckSpace()
	}
	if own&AlarmMemory != 0 {
		b.store.ReleaseMemory()
		if time.Since(since) >= alarmGrace {
			b.closeUnfinished()
		}
	}
	return own != 0
}

// broadcastAlarms applies this node's alarms and sends them to the other nodes. If they change in the
// meantime it sends them again, because a concurrent broadcast may have been overtaken.
func (b *Broker) broadcastAlarms() {
	s := &b.alarms
	for told, some := Alarm(0), false; ; some = true {
		s.mu.Lock()
		own := s.local()
		s.apply()
		s.mu.Unlock()
		if b.cluster == nil || some && own == told {
			return
		}
		_ = b.cluster.Tell([]byte{byte(own)})
		told = own
	}
}

// local returns this node's alarms. REQUIRES mu.
func (s *alarms) local() Alarm {
	if s.full {
		return s.own | AlarmDisk
	}
	return s.own
}

// spaceChanged wakes watchSpace without blocking.
func (b *Broker) spaceChanged() {
	select {
	case b.alarms.space <- struct{}{}:
	default:
	}
}

// watchSpace keeps the disk alarm on while the store is out of space. It also sends connection.blocked
// to clients that wait for a confirm, which may not come until space is freed. During any alarm of this
// node it calls relieve every second.
func (b *Broker) watchSpace() {
	for {
		var again <-chan time.Time
		if b.relieve() {
			again = time.After(time.Second)
		}
		select {
		case <-again:
			continue
		case <-b.alarms.space:
		case <-b.life.done:
			return
		}
		full := b.store.Full()
		b.alarms.mu.Lock()
		b.alarms.full = full
		b.alarms.mu.Unlock()
		b.broadcastAlarms()
		for _, c := range b.connections() {
			if !full {
				c.post(c.notifyUnblocked)
			} else if _, waits := c.firstAwaited(); waits {
				c.post(c.notifyDiskFull)
			}
		}
	}
}

// readPeerAlarms adopts the alarms that the other nodes have announced.
func (b *Broker) readPeerAlarms() {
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
	s.apply()
}

// end clears all alarms permanently, so that blocked connections notice the shutdown.
func (s *alarms) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	s.apply()
}

// apply updates active and cleared from the local and remote alarms. REQUIRES mu.
func (s *alarms) apply() {
	now := s.local() | s.others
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

// wait returns the reason for the active alarms and a channel that is closed when all have cleared. ok
// is false if no alarm is on.
func (s *alarms) wait() (reason string, cleared <-chan struct{}, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cleared == nil {
		return "", nil, false
	}
	return alarmReasons[Alarm(s.active.Load())], s.cleared, true
}

// blockOnAlarm stops reading from a publishing connection until all alarms clear. Earlier messages are
// processed first. An operator can still close the connection.
func (c *conn) blockOnAlarm() error {
	if c.b.alarms.active.Load() == 0 {
		return nil
	}
	reason, cleared, on := c.b.alarms.wait()
	if !on {
		return nil
	}
	c.notifyBlocked(reason)
	c.endBatch()
	c.noteBlocked(true)
	defer c.watchPeer()()
	for on && c.state != closing {
		if err := c.hold(cleared); err != nil {
			return err
		}
		_, cleared, on = c.b.alarms.wait()
	}
	c.notifyUnblocked()
	return nil
}

// throttle blocks while the store accepts no publishes, and notifies the client if the disk is full.
func (c *conn) throttle() {
	c.in.NotePublish()
	c.b.store.ThrottleTelling(func() {
		c.notifyDiskFull()
		c.out.Flush()
	})
}

// notifyDiskFull sends connection.blocked if the disk is full.
func (c *conn) notifyDiskFull() {
	if c.b.store.Full() {
		c.notifyBlocked(alarmReasons[AlarmDisk])
	}
}

// notifyBlocked sends connection.blocked once, if the client supports it.
func (c *conn) notifyBlocked(reason string) {
	if c.caps.blockedNotify && !c.flow.toldBlocked && c.state != closing {
		c.flow.toldBlocked = true
		c.Send(0, &amqp.ConnectionBlocked{Reason: reason})
	}
}

// notifyUnblocked sends connection.unblocked if the client was blocked and no alarm is on.
func (c *conn) notifyUnblocked() {
	if _, _, on := c.b.alarms.wait(); !on && c.flow.toldBlocked && c.state != closing {
		c.flow.toldBlocked = false
		c.Send(0, &amqp.ConnectionUnblocked{})
	}
}

const (
	// Unfinished messages are blamed for a memory alarm if they take more than 1/unfinishedShare of
	// the memory limit.
	unfinishedShare = 4
	// txMessageOverhead is the approximate memory per message in a transaction, in bytes, apart from
	// its content.
	txMessageOverhead = 400
)

// noteUnfinished records the memory that the client has tied up: held bytes of incomplete messages in
// the codec, plus open transactions.
func (c *conn) noteUnfinished(held int) {
	held += c.flow.txBytes
	if c.flow.unfinished.Load() != int64(held) {
		c.flow.unfinished.Store(int64(held))
	}
}

// closeUnfinished runs when a memory alarm lasts. Blocked publishers cannot finish their messages
// or commit their transactions, so the alarm would never clear if those take the memory. In that case
// the connections that hold the most are closed.
func (b *Broker) closeUnfinished() {
	most, sum := int64(b.Limits().Memory/unfinishedShare), int64(0)
	conns := b.connections()
	for _, c := range conns {
		sum += c.flow.unfinished.Load()
	}
	if most == 0 || sum <= most {
		return
	}
	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(b.flow.unfinished.Load(), a.flow.unfinished.Load()) })
	n := 0
	for ; n < len(conns) && sum > most/2; n++ {
		sum -= conns[n].flow.unfinished.Load()
	}
	b.log.Warn("closing the connections whose incomplete messages and transactions use up the memory", slog.Int("connections", n))
	forceClose(conns[:n], "low on memory, which this connection's unfinished messages and transactions use up")
}
