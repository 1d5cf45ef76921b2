package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"
	"unicode/utf8"

	"amqpd/internal/terminal"
)

const (
	// batchBytes is the size at which a batch of messages is written without waiting for more.
	batchBytes = 32 << 10
	// No event tells that a pipe was read, so the command looks. The pauses grow while the reader takes nothing.
	minLookPause = 50 * time.Microsecond
	maxLookPause = 50 * time.Millisecond
)

// outputError is a failure of the output, as opposed to one of the broker.
type outputError struct{ error }

// Unwrap returns the cause.
func (e outputError) Unwrap() error { return e.error }

var (
	errReaderEnded   = outputError{errors.New("the reader of the output has ended")}
	errReaderStopped = outputError{errors.New("the reader of the output was not reading when the command had to end, " +
		"and may still find unacknowledged messages in the pipe")}
)

// output writes messages in batches, and knows how many of them have reached their reader.
//
// A write to a pipe succeeds as long as the kernel has room, even if the reader never reads. So a message counts as taken only
// when all its bytes have left the pipe.
type output struct {
	to     io.Writer
	pipe   *os.File // the file behind to, if it is a pipe
	isFile bool     // a regular file. A terminal or a program in a pipeline would mix its lines with a counter

	batch   bytes.Buffer
	batched int64 // the messages in batch
	written int64 // messages
	taken   int64 // messages

	size   int64   // the bytes that were written
	ends   []int64 // for each message that is not taken, the size of the output up to its end
	pause  time.Duration
	failed bool // it is useless to wait for the reader
}

// newOutput returns an output that writes to to, which wraps raw.
func newOutput(to, raw io.Writer) *output {
	o := &output{to: to, pause: minLookPause}
	file, isFile := raw.(*os.File)
	if !isFile {
		return o
	}
	info, err := file.Stat()
	o.isFile = err == nil && info.Mode().IsRegular()
	if err == nil && info.Mode()&fs.ModeNamedPipe != 0 {
		o.pipe = file
	}
	return o
}

// endMessage marks the end of a message that was added to the batch.
func (o *output) endMessage() {
	o.ends = append(o.ends, o.size+int64(o.batch.Len()))
	o.batched++
}

// flush writes the batch. A reader that has stopped can block the write forever, so the end of ctx abandons the write.
func (o *output) flush(ctx context.Context) error {
	if o.batched == 0 {
		return nil
	}
	var n int
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		n, err = o.to.Write(o.batch.Bytes())
	}()
	select {
	case <-done:
	case <-ctx.Done():
		select {
		case <-done:
		case <-time.After(signalGrace):
			o.failed = true
			_ = o.look() // the pipe also has a part of this batch, so fewer messages count as taken, but never more
			return errReaderStopped
		}
	}
	o.size += int64(n)
	if err == nil {
		o.written += o.batched
		o.batched = 0
		o.batch.Reset()
		return o.look()
	}
	o.failed = true
	_ = o.look() // the error of the write says more
	if errors.Is(err, syscall.EPIPE) {
		return errReaderEnded
	}
	return outputError{fmt.Errorf("cannot write the output: %w", err)}
}

// look updates taken. It fails if the reader has ended and has left messages in the pipe. The bytes of other programs that write
// to the same pipe can only make a message count later.
func (o *output) look() error {
	var unread int64
	var readerEnded bool
	if o.pipe != nil {
		var err error
		unread, readerEnded, err = inspectPipe(o.pipe)
		if err != nil {
			o.failed = true
			return outputError{fmt.Errorf("cannot tell how much of the output was read: %w", err)}
		}
	}
	o.pause = min(2*o.pause, maxLookPause)
	for len(o.ends) > 0 && o.ends[0] <= o.size-unread {
		o.ends = o.ends[1:]
		o.taken++
		o.pause = minLookPause
	}
	if readerEnded && o.taken < o.written {
		o.failed = true
		return errReaderEnded
	}
	return nil
}

// nextLook says when to call look. It returns nil if the reader has taken all messages.
func (o *output) nextLook() <-chan time.Time {
	if o.taken >= o.written {
		return nil
	}
	return time.After(o.pause)
}

// awaitReader waits until the reader has taken all messages, for as long as the reader takes some within signalGrace.
func (o *output) awaitReader() error {
	lastProgress := time.Now()
	for !o.failed && o.taken < o.written {
		if time.Since(lastProgress) > signalGrace {
			return errReaderStopped
		}
		<-o.nextLook()
		before := o.taken
		if err := o.look(); err != nil {
			return err
		}
		if o.taken > before {
			lastProgress = time.Now()
		}
	}
	return nil
}

// printableBody escapes the control characters of a body, and the bytes that are no UTF-8, which a terminal may also take for controls.
func printableBody(body []byte) string {
	var text bytes.Buffer
	for len(body) > 0 {
		r, size := utf8.DecodeRune(body)
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&text, `\x%02x`, body[0])
		} else {
			text.WriteRune(r)
		}
		body = body[size:]
	}
	return terminal.Printable(text.String())
}
