package proxy

import (
	"io"
	"slices"
	"sync"
	"time"
)

// line is one direction of a connection that has a delay or a limited rate.
type line struct {
	options  Options
	sent     time.Time // when the last byte so far has entered the line
	packets  chan packet
	arriving sync.WaitGroup
}

type packet struct {
	data []byte
	due  time.Time
}

func newLine(to io.Writer, o Options) *line {
	l := &line{options: o, packets: make(chan packet, 1024)}
	l.arriving.Go(func() {
		for p := range l.packets {
			time.Sleep(time.Until(p.due))
			_, _ = to.Write(p.data) // the reader of that side notices its end
		}
	})
	return l
}

// Write takes as long as the rate demands, but does not wait for the delay.
func (l *line) Write(data []byte) (int, error) {
	const buffered = 10 * time.Millisecond // so that the line stays busy although each sleep takes a little too long
	if now := time.Now(); l.sent.Before(now) {
		l.sent = now
	}
	if l.options.BitsPerSecond != 0 {
		l.sent = l.sent.Add(time.Duration(8*len(data)) * time.Second / time.Duration(l.options.BitsPerSecond))
	}
	l.packets <- packet{slices.Clone(data), l.sent.Add(l.options.Delay)}
	time.Sleep(time.Until(l.sent) - buffered)
	return len(data), nil
}

// drain waits until all data has arrived, and ends the line.
func (l *line) drain() {
	close(l.packets)
	l.arriving.Wait()
}
