package wire

import (
	"cmp"
	"errors"
	"io"
	"syscall"
	"time"

	"amqpd/internal/stream"
)

// A large chunk of a stream goes from its file to the socket without passing through the process. The goroutine
// that sends it becomes the output's writer for that time, so the output itself holds only bytes.

// Claim waits until the caller is the output's writer, which it stays until it calls SendFile. It returns false
// if the output is closed. The current writer gives way after its next write, so no subscription starves.
func (o *Output) Claim() bool {
	o.claimants.Lock()
	defer o.claimants.Unlock()
	for {
		o.Mu.Lock()
		closed, free := o.closed, !o.writing
		o.writing, o.claimed = o.writing || !closed, !closed && !free
		o.Mu.Unlock()
		if closed || free {
			return !closed
		}
		o.awaitWriter()
	}
}

// TakesFiles reports whether SendFile can be used, which needs a plain socket.
func (o *Output) TakesFiles() bool { return o.raw != nil }

// TakeBacklog removes and returns the waiting chunks, for SendFile. REQUIRES Mu.
func (o *Output) TakeBacklog() (taken Backlog) {
	taken, o.waiting = o.waiting, Backlog{}
	return taken
}

// SendFile writes chunks that the writer has taken from the output and then the extent, and ends the writer's
// turn. Without chunks it writes nothing.
func (o *Output) SendFile(taken Backlog, e stream.Extent) {
	some := len(taken.chunks) > 0
	err := o.writeSlowly(&taken)
	if some && err == nil {
		err = o.writeExtent(e)
	}
	if err != nil {
		o.fail(err, nil)
		return
	}
	_ = o.conn.SetWriteDeadline(time.Time{}) // the deadline must not affect writeNow
	o.Mu.Lock()
	o.stopWriting()
	o.Mu.Unlock()
	o.Flush()
}

// writeExtent sends an extent, for as long as the peer keeps reading.
func (o *Output) writeExtent(e stream.Extent) error {
	for e.Size > 0 {
		_ = o.conn.SetWriteDeadline(time.Now().Add(o.writeTimeout))
		var n int
		var failure error
		err := o.raw.Write(func(socket uintptr) bool {
			n, failure = e.File.SendTo(socket, e.Offset, e.Size)
			return n > 0 || !errors.Is(failure, syscall.EAGAIN)
		})
		err = cmp.Or(err, failure)
		switch {
		case n > 0:
			e.Offset, e.Size = e.Offset+int64(n), e.Size-n
			o.written.Add(int64(n))
			o.writes.Add(1)
		case !errors.Is(err, syscall.EINTR):
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
	}
	return nil
}
