package amqp091

import "time"

const (
	// floodRate is the number of publishes and acknowledgements per second from which a connection's input may gather.
	floodRate = 20_000
	// floodBytes is the size of a read, or of incomplete messages, that needs no pause.
	floodBytes = 64 << 10
)

// pause ends a read, and returns the time until the next. Another node's input has gathered there.
func (c *conn) pause(bytes int) time.Duration {
	messages := c.messages
	c.messages = 0
	if c.relay != nil {
		return 0
	}
	pause := c.flood.Pause(messages, floodRate)
	if c.waits || bytes >= floodBytes {
		return 0
	}
	return pause
}
