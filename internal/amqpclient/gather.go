package amqpclient

import "time"

const (
	// A source is steady after steadyReads reads, none of which waited longer than steadyGap for a single message.
	steadyReads, steadyGap = 16, 4 * time.Millisecond
	// The pause before a read is at most shortPause, or pausePerMessage for each message of the last, up to longPause.
	minPause, shortPause, longPause = 500 * time.Microsecond, 2 * time.Millisecond, 10 * time.Millisecond
	pausePerMessage                 = 500 * time.Microsecond
	// A batch is large enough with an eighth of the prefetch, at most with enoughMessages, or with enoughBytes.
	enoughMessages, enoughBytes = 256, 256 << 10
)

// gatherer decides how long the reader of a steady source pauses before its next read. A batch costs system calls and
// a sync whatever its size, so larger ones save most of the CPU time. A lone message never waits.
type gatherer struct {
	enough          int // messages
	messages, bytes int // since the last call of next
	steady          int // reads
	pause           time.Duration
	resumed         time.Time // when the last pause ended
}

func newGatherer(prefetch uint16) gatherer {
	if prefetch == 0 {
		return gatherer{enough: enoughMessages}
	}
	return gatherer{enough: min(int(prefetch)/8, enoughMessages)} // the pause must not use up the prefetch
}

// add counts what a read has brought.
func (g *gatherer) add(messages, bytes int) { g.messages, g.bytes = g.messages+messages, g.bytes+bytes }

// next returns the pause after a read that has emptied the socket.
func (g *gatherer) next(now time.Time) time.Duration {
	messages, bytes := g.messages, g.bytes
	g.messages, g.bytes = 0, 0
	g.steady++
	switch {
	case messages == 1 && (g.pause >= shortPause || now.Sub(g.resumed) > steadyGap): // its publisher may wait for a reply
		g.steady, g.pause = 0, 0
	case g.steady < steadyReads:
	case messages > 2*g.enough || bytes > 2*enoughBytes:
		if g.pause /= 2; g.pause < minPause {
			g.pause = 0
		}
	case messages < g.enough && bytes < enoughBytes:
		g.pause = min(max(2*g.pause, minPause), longPause, max(shortPause, time.Duration(messages)*pausePerMessage))
	}
	g.resumed = now.Add(g.pause)
	return g.pause
}
