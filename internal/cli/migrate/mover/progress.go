package mover

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// Bar shows progress: on a terminal as one line that is redrawn, otherwise as one line per 10%. It is
// safe for concurrent use.
type Bar struct {
	Out      io.Writer
	Terminal bool
	Total    int // messages

	mu    sync.Mutex
	done  int       // guarded by mu
	shown time.Time // guarded by mu
	tenth int       // the last tenth printed; guarded by mu
}

const (
	barWidth = 40
	barPause = 100 * time.Millisecond // minimum time between redraws
)

// Add counts messages that have been moved.
func (b *Bar) Add(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done += n
	b.Total = max(b.Total, b.done)
	switch tenth := 10 * b.done / b.Total; {
	case b.Terminal && time.Since(b.shown) >= barPause:
		b.draw()
	case !b.Terminal && tenth > b.tenth:
		b.tenth = tenth
		fmt.Fprintf(b.Out, "%d of %d messages\n", b.done, b.Total)
	}
}

// Settle lowers the total to what has been moved, because the rest of it has turned out to need no move.
func (b *Bar) Settle() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Total = b.done
	b.tenth = 0
}

// draw draws the bar. The caller holds mu.
func (b *Bar) draw() {
	b.shown = time.Now()
	full := barWidth * b.done / max(1, b.Total)
	fmt.Fprintf(b.Out, "\r[%s%s] %d of %d messages", strings.Repeat("#", full), strings.Repeat(".", barWidth-full), b.done, b.Total)
}

// End draws the final state and returns how many messages were moved.
func (b *Bar) End() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Terminal {
		b.draw()
		fmt.Fprintln(b.Out)
	}
	return b.done
}
