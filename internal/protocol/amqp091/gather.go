package amqp091

import "time"

const (
	// floodRate is the number of publishes and acknowledgements per second from which a connection's input may gather.
	floodRate = 20_000
	// floodBytes is the size of a read, or of incomplete messages, that needs no pause.
	floodBytes = 64 << 10
	// loneReads is the number of reads with a single publish of a channel, after which it seems to wait for each confirm.
	loneReads = 4
)

// confirmHabit tells whether a channel in confirm mode waits for each confirm. Such a channel never has two publishes in
// one read, and every pause would delay it.
type confirmHabit struct {
	selected bool   // confirm.select was received
	read     uint64 // conn.reads at the latest publish
	lone     int    // reads with one publish since the last with several, up to loneReads
}

// countPublish records a basic.publish.
func (ch *channel) countPublish() {
	c, h := ch.c, &ch.confirms
	c.messages++
	switch {
	case !h.selected:
	case h.read == c.reads:
		ch.resetHabit()
	case h.lone < loneReads:
		h.lone++
		if h.lone == loneReads {
			c.confirmWaiters++
		}
	}
	h.read = c.reads
}

// resetHabit records that the channel does not wait for each confirm.
func (ch *channel) resetHabit() {
	if ch.confirms.lone == loneReads {
		ch.c.confirmWaiters--
	}
	ch.confirms.lone = 0
}

// pause ends a read, and returns the time until the next. Another node's input has gathered there.
func (c *conn) pause(bytes int) time.Duration {
	messages := c.messages
	c.messages = 0
	c.reads++
	if c.relay != nil {
		return 0
	}
	pause := c.flood.Pause(messages, floodRate)
	if c.waits || c.confirmWaiters > 0 || bytes >= floodBytes {
		return 0
	}
	return pause
}
