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

	"amqpd/internal/plumbing/terminal"
)

const (
	// batchBytes is the size at which a batch of messages is written without waiting for more. A file gets larger batches,
	// because each one is synced.
	batchBytes     = 32 << 10
	fileBatchBytes = 4 << 20
	// While the reader takes nothing, the pauses between two looks at its pipe grow from the first value to the second.
	minLookPause = 20 * time.Microsecond
	maxLookPause = 50 * time.Millisecond
)

// outputError is a failure of the output, as opposed to one of the broker.
type outputError struct{ error }

// Unwrap returns the cause.
func (e outputError) Unwrap() error { return e.error }

var (
	errReaderEnded   = outputError{errors.New("the reader of the output has ended")}
	errReaderStopped = outputError{errors.New("the reader of the output was not reading when the command had to end, " +
		"and may still find an unacknowledged message in the pipe")}
)

// output writes messages, and knows how many of them are safe with their reader.
//
// A message in a regular file is safe once the file is synced. A pipe or a socket needs more care. A write to it succeeds even
// if nobody ever reads, and a reader takes all that is there at once, although it may end after the first line, as head does.
// So such an output holds only one message at a time. A reader that comes back for the next message has dealt with the one
// before, and only then does that one count as taken.
type output struct {
	to   io.Writer
	file *os.File // the regular file behind to, or nil
	pipe *pipe    // the pipe or socket behind to, or nil

	batch   bytes.Buffer
	batched int64 // the messages in batch
	written int64 // messages
	read    int64 // the messages that have left the pipe
	taken   int64 // the messages that may be acknowledged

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
	switch {
	case err != nil: // the first write reports it
	case info.Mode().IsRegular():
		o.file = file
	case info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0:
		o.pipe = newPipe(file, info.Mode()&fs.ModeSocket != 0)
	}
	return o
}

// isFull reports whether the batch must be written before it gets another message.
func (o *output) isFull() bool {
	switch {
	case o.pipe != nil:
		return o.batched > 0
	case o.file != nil:
		return o.batch.Len() >= fileBatchBytes
	}
	return o.batch.Len() >= batchBytes
}

// awaitsReader reports whether the pipe still holds a message, so that the next one must wait.
func (o *output) awaitsReader() bool { return o.read < o.written }

// flush writes the batch. A reader that has stopped can block the write forever, so the end of ctx abandons the write.
func (o *output) flush(ctx context.Context) error {
	if o.batched == 0 {
		return nil
	}
	done := make(chan error, 1)
	go func() { done <- o.write() }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		select {
		case err = <-done:
		case <-time.After(signalGrace):
			err = errReaderStopped
		}
	}
	if err != nil {
		o.failed = true
		return err
	}
	o.written += o.batched
	o.batched = 0
	o.batch.Reset()
	if o.pipe == nil {
		o.read, o.taken = o.written, o.written
		return nil
	}
	o.pause = minLookPause
	return o.look()
}

func (o *output) write() error {
	_, err := o.to.Write(o.batch.Bytes())
	if err == nil && o.file != nil {
		err = o.file.Sync()
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.EPIPE), errors.Is(err, syscall.ECONNRESET):
		return errReaderEnded
	}
	return outputError{fmt.Errorf("cannot write the output: %w", err)}
}

// look waits a moment for the reader to empty the pipe, and updates read and taken. It fails if the reader has ended and has
// left the message in the pipe. The bytes of other programs that write to the same pipe can only make a message count later.
func (o *output) look() error {
	isEmpty, readerEnded, err := o.pipe.inspect(o.pause)
	o.pause = min(2*o.pause, maxLookPause)
	switch {
	case err != nil:
		o.failed = true
		return outputError{fmt.Errorf("cannot tell whether the output was read: %w", err)}
	case isEmpty:
		o.read, o.taken = o.written, o.written-1
	case readerEnded:
		o.failed = true
		return errReaderEnded
	}
	return nil
}

// holdsLast reports whether the reader has read the last message, which does not count as taken yet.
func (o *output) holdsLast() bool { return o.taken < o.read && !o.awaitsReader() && !o.failed }

// releaseLast lets the last message count as taken although no other has followed it, unless the reader has ended.
func (o *output) releaseLast() error {
	_, readerEnded, _ := o.pipe.inspect(0) // look has just succeeded
	if readerEnded {
		return errReaderEnded
	}
	o.taken = o.read
	return nil
}

// awaitReader gives the reader signalGrace to take the message that is in the pipe.
func (o *output) awaitReader() error {
	for began := time.Now(); !o.failed && o.awaitsReader(); {
		if time.Since(began) > signalGrace {
			return errReaderStopped
		}
		err := o.look()
		if err != nil {
			return err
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
