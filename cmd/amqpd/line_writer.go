package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Bounds of a line writer.
const (
	lineBacklog  = 1 << 20          // bytes of lines that may wait
	lineKept     = 64 << 10         // bytes of memory kept for lines to come
	linePiece    = 4 << 10          // bytes written at once, if a line is not longer: a pipe takes so much undivided
	linePatience = time.Second      // that flush and close wait for a destination that takes nothing
	lineRetry    = linePatience / 4 // between two tries at a destination that refuses
)

// lineWriter writes lines in a goroutine of its own, so that nobody who logs ever
// waits for a reader or a disk. Lines that come while lineBacklog bytes wait are
// dropped and counted; where they are missing a line says how many.
type lineWriter struct {
	path    string                      // of the file; "" for another destination, which stays open
	gap     func(missing uint64) []byte // makes the line that tells of missing ones; nil: nothing does
	refused func(error)                 // is told once when the destination begins to refuse; may be nil
	dropped atomic.Uint64               // lines, since the start
	written atomic.Uint64               // bytes, since the start
	wake    chan struct{}               // holds one if there is something to do
	hurry   chan struct{}               // closed when nobody waits for the rest any more
	ended   chan struct{}               // closed when the goroutine is over

	mu      sync.Mutex
	waiting []byte // guarded by mu: whole lines
	marks   []mark // guarded by mu: in the order of their places
	missing uint64 // guarded by mu: lines dropped behind those that wait

	// These belong to the goroutine.
	out      io.Writer
	refusing bool // the latest write failed
	over     bool
}

// mark is something that the goroutine does between two lines.
type mark struct {
	at int // bytes of waiting that come before
	do func()
}

// newLineWriter writes to out, which it never closes.
func newLineWriter(out io.Writer) *lineWriter {
	return &lineWriter{out: out, wake: make(chan struct{}, 1), hurry: make(chan struct{}), ended: make(chan struct{})}
}

// newFileWriter appends to the file at path and makes it if it is missing.
func newFileWriter(path string) (*lineWriter, error) {
	file, err := appendTo(path)
	if err != nil {
		return nil, err
	}
	w := newLineWriter(file)
	w.path = path
	return w, nil
}

// appendTo opens a file for lines. O_NONBLOCK makes a named pipe that nobody reads
// an error; opening it would wait for a reader.
func appendTo(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY|syscall.O_NONBLOCK, 0o640)
}

// start begins to write. The fields gap and refused stay as they are from now on.
func (w *lineWriter) start() { go w.run() }

// Write takes one line, and never fails.
func (w *lineWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.missing > 0 || len(w.waiting)+len(line) > lineBacklog {
		w.missing++
		w.dropped.Add(1)
	} else {
		w.waiting = append(w.waiting, line...)
	}
	w.poke()
	return len(line), nil
}

// poke tells the goroutine that there is something to do.
func (w *lineWriter) poke() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// then has the goroutine call do behind the lines that wait now.
func (w *lineWriter) then(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.marks = append(w.marks, mark{len(w.waiting), do})
	w.poke()
}

// reopen goes on in a new file under the path, after a rotation has moved the
// old one away. failed is told if that cannot be opened; the old one stays in use
// then.
func (w *lineWriter) reopen(failed func(error)) {
	if w.path == "" {
		return
	}
	w.then(func() {
		if err := w.openAgain(); err != nil {
			failed(err)
		}
	})
}

// openAgain replaces the file by what is at its path now.
func (w *lineWriter) openAgain() error {
	file, err := appendTo(w.path)
	if err != nil {
		return err
	}
	w.closeFile()
	w.out = file
	return nil
}

// closeFile closes the destination if it is a file of the writer's own. An error
// would tell nothing that the writes have not told.
func (w *lineWriter) closeFile() {
	if file, ok := w.out.(*os.File); ok && w.path != "" {
		_ = file.Close()
	}
}

// flush waits until all lines before it are written, while some of them still
// are.
func (w *lineWriter) flush() error {
	done := make(chan struct{})
	w.then(func() { close(done) })
	return w.await(done)
}

// close writes what waits, as flush does, and ends the writer. Lines that come
// later are lost.
func (w *lineWriter) close() error {
	w.then(func() { w.over = true })
	err := w.await(w.ended)
	close(w.hurry)
	return err
}

// await waits for done, but not longer than linePatience for a byte to be
// written.
func (w *lineWriter) await(done <-chan struct{}) error {
	patience := time.NewTicker(linePatience)
	defer patience.Stop()
	for {
		before := w.written.Load()
		select {
		case <-done:
			return nil
		case <-patience.C:
			if w.written.Load() == before {
				return errors.New("not all lines could be written")
			}
		}
	}
}

// run writes until the writer is closed.
func (w *lineWriter) run() {
	defer close(w.ended)
	defer w.closeFile()
	var spare []byte
	for !w.over {
		<-w.wake
		spare = w.turn(spare)
	}
	w.turn(nil) // what the writer itself had to say of the last turn
}

// turn writes all that waits and does what is marked in it. It returns memory for
// the next turn.
func (w *lineWriter) turn(spare []byte) []byte {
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

// take takes all that waits, and leaves spare for what comes.
func (w *lineWriter) take(spare []byte) (text []byte, marks []mark, missing uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text, marks, missing = w.waiting, w.marks, w.missing
	w.waiting, w.marks, w.missing = spare[:0], nil, 0
	return text, marks, missing
}

// put writes lines, however long that takes. A destination that refuses them, as
// a full disk does or a pipe that lost its reader, is tried again.
func (w *lineWriter) put(text []byte) {
	for len(text) > 0 {
		n, err := w.out.Write(text[:pieceOf(text)])
		w.written.Add(uint64(n))
		text = text[n:]
		if err == nil {
			w.refusing = false
			continue
		}
		if !w.refusing && w.refused != nil {
			w.refused(err)
		}
		w.refusing = true
		select {
		case <-w.hurry:
			return
		case <-time.After(lineRetry):
		}
		if w.path != "" {
			_ = w.openAgain() // a rotation may have moved the file to make room
		}
	}
}

// lastLine writes one line, unless it cannot be written now.
func lastLine(out io.Writer, line string) {
	w := newLineWriter(out)
	w.start()
	_, _ = w.Write([]byte(line + "\n"))
	_ = w.close()
}

// pieceOf is how much of text is written at once: whole lines up to linePiece, or
// one longer line. So the lines of others who write to the same pipe or file stay
// whole.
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
