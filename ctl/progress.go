package ctl

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// barInterval is the time between two updates of a bar on a terminal, and lineInterval that between
	// two lines elsewhere.
	barInterval  = 100 * time.Millisecond
	lineInterval = 5 * time.Second
	barWidth     = 24
)

// progress shows how many messages of a known total are done. It is safe for concurrent use.
type progress struct {
	to       io.Writer
	terminal bool
	label    string
	total    int64
	began    time.Time

	mu          sync.Mutex
	done, bytes int64     // guarded by mu
	shown       time.Time // guarded by mu
}

// newProgress starts a progress bar on standard error, unless quiet output was requested.
func (c *call) newProgress(label string, total int64) *progress {
	p := &progress{to: unguarded(c.Err), label: printable(label), total: total, began: time.Now(), shown: time.Now()}
	if c.quiet || c.silent {
		p.to = io.Discard
	}
	p.terminal = isTerminal(p.to)
	return p
}

// add counts messages that are done, and their size in bytes.
func (p *progress) add(messages, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done, p.bytes = p.done+int64(messages), p.bytes+int64(bytes)
	if since := time.Since(p.shown); since >= lineInterval || p.terminal && since >= barInterval {
		p.show()
	}
}

// note prints a line above the bar.
func (p *progress) note(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.terminal {
		fmt.Fprint(p.to, clearLine)
	}
	fmt.Fprintf(guarded(p.to), format+"\n", args...)
}

// end shows the final state.
func (p *progress) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.show(); p.terminal {
		fmt.Fprintln(p.to)
	}
}

const clearLine = "\r\x1b[K"

// show draws the bar. REQUIRES mu.
func (p *progress) show() {
	p.shown = time.Now()
	share := 1.0
	if p.done < p.total {
		share = float64(p.done) / float64(p.total)
	}
	filled := int(share * barWidth)
	line := fmt.Sprintf("%s [%s%s] %3d%% %s, %s", p.label, strings.Repeat("#", filled), strings.Repeat("-", barWidth-filled),
		int(100*share), counted(p.done, "message"), megabytes(p.bytes))
	if share > 0 && share < 1 {
		left := time.Duration(float64(time.Since(p.began)) * (1 - share) / share)
		line += fmt.Sprintf(", %s left", left.Round(time.Second))
	}
	if p.terminal {
		fmt.Fprint(p.to, clearLine+line)
	} else {
		fmt.Fprintln(p.to, line)
	}
}

// counted returns a number with its noun, as in "1,000 messages".
func counted(n int64, noun string) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	if n != 1 {
		noun += "s"
	}
	return text + " " + noun
}

func megabytes(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }
