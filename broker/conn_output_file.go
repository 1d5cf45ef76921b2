package broker

import (
	"cmp"
	"errors"
	"io"
	"syscall"
	"time"

	"amqpd/stream"
)

// A large chunk of a stream goes from its file to the socket without passing through the process. The goroutine
// that sends it becomes the output's writer for that time, so the output itself holds only bytes.

// claim waits until the caller is the output's writer, which it stays until it calls sendFile. It returns false
// if the output is closed. The current writer gives way after its next write, so no subscription starves.
func (o *output) claim() bool {
	o.claimants.Lock()
	defer o.claimants.Unlock()
	for {
		o.mu.Lock()
		closed, free := o.closed, !o.writing
		o.writing, o.claimed = o.writing || !closed, !closed && !free
		o.mu.Unlock()
		if closed || free {
			return !closed
		}
		o.awaitWriter()
	}
}

// takesFiles reports whether sendFile can be used, which needs a plain socket.
func (o *output) takesFiles() bool { return o.raw != nil }

// takeBacklog removes and returns the waiting chunks, for sendFile. REQUIRES mu.
func (o *output) takeBacklog() (taken backlog) {
	taken, o.waiting = o.waiting, backlog{}
	return taken
}

// sendFile writes chunks that the writer has taken from the output and then the extent, and ends the writer's
// turn. Without chunks it writes nothing.
func (o *output) sendFile(taken backlog, e stream.Extent) {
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
	o.mu.Lock()
	o.stopWriting()
	o.mu.Unlock()
	o.flush()
}

// writeExtent sends an extent, for as long as the peer keeps reading.
func (o *output) writeExtent(e stream.Extent) error {
	for e.Size > 0 {
		_ = o.conn.SetWriteDeadline(time.Now().Add(o.writeTimeout))
		var n int
		var failure error
		err := o.raw.Write(func(socket uintptr) bool {
			n, failure = e.File.SendTo(socket, e.Offset, e.Size)
			return n > 0 || !errors.Is(failure, syscall.EAGAIN)
		})
		switch err = cmp.Or(err, failure); {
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
