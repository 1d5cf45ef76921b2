package logfile

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/internal/plumbing/disk"
)

// Limits of a line writer.
const (
	lineBacklog = 1 << 20          // bytes of lines that may be pending
	lineKept    = 64 << 10         // bytes of buffer kept for reuse
	linePiece   = 4 << 10          // bytes per write, unless one line is longer; atomic on a pipe
	lineTimeout = time.Second      // how long Flush and Close wait without progress
	lineRetry   = lineTimeout / 4  // between attempts after a failed write
	linePause   = time.Millisecond // between turns, so that a burst of lines shares its writes
)

// Writer writes lines on its own goroutine, so that logging never blocks on a reader or a disk.
// Lines that arrive while lineBacklog bytes are pending are dropped and counted, and a line in their
// place reports how many.
type Writer struct {
	path      string                      // the file's path; "" for other destinations, which are never closed
	gap       func(missing uint64) []byte // formats the line that reports dropped lines; may be nil
	onError   func(error)                 // called once when writes start to fail; may be nil
	dropped   atomic.Uint64               // total lines dropped
	written   atomic.Uint64               // total bytes written
	wake      chan struct{}               // holds a token when there is work
	abandoned chan struct{}               // closed when nobody waits for the remaining lines
	ended     chan struct{}               // closed when the goroutine exits

	mu      sync.Mutex
	pending []byte // guarded by mu; complete lines
	marks   []mark // guarded by mu; ordered by position
	missing uint64 // guarded by mu; lines dropped after the pending ones

	// These fields belong to the goroutine.
	out     io.Writer
	failing bool // the last write failed
	closed  bool
}

// mark is an action that the goroutine runs between two lines.
type mark struct {
	at int // offset in pending
	do func()
}

// New returns a writer to out, which it never closes.
func New(out io.Writer) *Writer {
	return &Writer{out: out, wake: make(chan struct{}, 1), abandoned: make(chan struct{}), ended: make(chan struct{})}
}

// Open returns a writer that appends to the file at path, creating it if necessary.
func Open(path string) (*Writer, error) {
	file, err := AppendTo(path)
	if err != nil {
		return nil, err
	}
	w := New(file)
	w.path = path
	return w, nil
}

// AppendTo opens a file for appending. With O_NONBLOCK, a named pipe without a reader is an error
// instead of blocking the open.
func AppendTo(path string) (*os.File, error) {
	return disk.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY|syscall.O_NONBLOCK, 0o640)
}

// Start starts the goroutine. gap formats the line that reports dropped lines, and onError is called once when
// writes start to fail. Both may be nil.
func (w *Writer) Start(gap func(missing uint64) []byte, onError func(error)) {
	w.gap, w.onError = gap, onError
	go w.run()
}

// Path returns the path of the file, or "" for another destination.
func (w *Writer) Path() string { return w.path }

// Dropped returns the number of lines that have been dropped.
func (w *Writer) Dropped() uint64 { return w.dropped.Load() }

// Write queues one line. It never fails.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.missing > 0 || len(w.pending)+len(line) > lineBacklog {
		w.missing++
		w.dropped.Add(1)
	} else {
		w.pending = append(w.pending, line...)
	}
	w.poke()
	return len(line), nil
}

// poke wakes the goroutine.
func (w *Writer) poke() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Then makes the goroutine call do after the currently pending lines.
func (w *Writer) Then(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.marks = append(w.marks, mark{len(w.pending), do})
	w.poke()
}

// Reopen switches to a new file at the same path, after log rotation. If that cannot be opened, failed
// is called and the old file stays in use.
func (w *Writer) Reopen(failed func(error)) {
	if w.path == "" {
		return
	}
	w.Then(func() {
		if err := w.openAgain(); err != nil {
			failed(err)
		}
	})
}

// openAgain replaces the open file with the one that is now at its path.
func (w *Writer) openAgain() error {
	file, err := AppendTo(w.path)
	if err != nil {
		return err
	}
	w.closeFile()
	w.out = file
	return nil
}

// closeFile closes the destination if the writer opened it. A close error would add nothing to the
// write errors.
func (w *Writer) closeFile() {
	if file, ok := w.out.(*os.File); ok && w.path != "" {
		_ = file.Close()
	}
}

// Flush waits until all earlier lines are written, for as long as writing makes progress.
func (w *Writer) Flush() error {
	done := make(chan struct{})
	w.Then(func() { close(done) })
	return w.await(done)
}

// Close flushes and then stops the writer. Later lines are lost.
func (w *Writer) Close() error {
	w.Then(func() { w.closed = true })
	err := w.await(w.ended)
	close(w.abandoned)
	return err
}

// await waits for done. It gives up if no byte is written for lineTimeout.
func (w *Writer) await(done <-chan struct{}) error {
	timeout := time.NewTicker(lineTimeout)
	defer timeout.Stop()
	for {
		before := w.written.Load()
		select {
		case <-done:
			return nil
		case <-timeout.C:
			if w.written.Load() == before {
				return errors.New("not all lines could be written")
			}
		}
	}
}

// run writes until the writer is closed.
func (w *Writer) run() {
	defer close(w.ended)
	defer w.closeFile()
	var spare []byte
	for !w.closed {
		<-w.wake
		spare = w.turn(spare)
		time.Sleep(linePause)
	}
	w.turn(nil) // lines that the writer itself logged in the last turn
}

// turn writes all pending lines and runs their marks. It returns the buffer for the next turn.
func (w *Writer) turn(spare []byte) []byte {
	text, marks, missing := w.take(spare)
	at := 0
	for _, m := range marks {
		w.put(text[at:m.at])
		m.do()
		at = m.at
	}
	w.put(text[at:])
	if missing > 0 && w.gap != nil {
		w.put(w.gap(missing))
	}
	if cap(text) > lineKept {
		return nil
	}
	return text
}

// take returns the pending state, and installs spare as the new buffer.
func (w *Writer) take(spare []byte) (text []byte, marks []mark, missing uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text, marks, missing = w.pending, w.marks, w.missing
	w.pending, w.marks, w.missing = spare[:0], nil, 0
	return text, marks, missing
}

// put writes lines, however long that takes. It retries after errors such as a full disk or a pipe
// without a reader.
func (w *Writer) put(text []byte) {
	for len(text) > 0 {
		n, err := w.out.Write(text[:pieceOf(text)])
		w.written.Add(uint64(n))
		text = text[n:]
		if err == nil {
			w.failing = false
			continue
		}
		if !w.failing && w.onError != nil {
			w.onError(err)
		}
		w.failing = true
		select {
		case <-w.abandoned:
			return
		case <-time.After(lineRetry):
		}
		if w.path != "" {
			_ = w.openAgain() // rotation may have moved the file to free space
		}
	}
}

// LastLine writes one line, but gives up if out is blocked.
func LastLine(out io.Writer, line string) {
	w := New(out)
	w.Start(nil, nil)
	_, _ = w.Write([]byte(line + "\n"))
	_ = w.Close()
}

// pieceOf returns how many bytes of text to write at a time: complete lines up to linePiece, or one
// longer line. This keeps lines intact when other processes write to the same pipe or file.
func pieceOf(text []byte) int {
	if len(text) <= linePiece {
		return len(text)
	}
	if end := bytes.LastIndexByte(text[:linePiece], '\n'); end >= 0 {
		return end + 1
	}
	if end := bytes.IndexByte(text, '\n'); end >= 0 {
		return end + 1
	}
	return len(text)
}

// OneLine folds a multi-line text, such as a YAML error or a cobra suggestion, into one line.
func OneLine(text string) string {
	return strings.Join(strings.Fields(text), " ")
}
