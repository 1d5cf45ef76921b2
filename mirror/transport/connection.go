package transport

import (
	"errors"
	"fmt"
	"io"

	"amqpd/mirror"
)

// serve runs read and write until either returns, then stops the other and returns their errors. end
// must wake write if it is waiting for data to send.
func serve(conn io.Closer, read, write func() error, end func()) error {
	written := make(chan error, 1)
	go func() {
		err := write()
		_ = conn.Close() // unblocks read
		written <- err
	}()
	err := read()
	_ = conn.Close()
	end()
	return errors.Join(err, <-written)
}

const (
	// minReadBuffer is the normal size of a connection's read buffer. The buffer grows temporarily for
	// a larger message.
	minReadBuffer = 64 << 10
	// maxKeptBuffer is the largest buffer that either end keeps for later batches. Batches of ordinary
	// messages stay well below it, so they reuse their buffer.
	maxKeptBuffer = 4 * batchBytes
)

// readMessages calls f for each incoming message, until the connection ends or f fails. A message is
// valid only during the call.
func readMessages(conn io.Reader, f func(mirror.Message) error) error {
	buf, from, to := make([]byte, minReadBuffer), 0, 0 // buf[from:to] is read but not yet parsed
	for {
		got, err := conn.Read(buf[to:])
		to += got
		for {
			m, rest, bad := mirror.Parse(buf[from:to])
			if bad != nil {
				return bad
			}
			if m == nil {
				break
			}
			if err := f(m); err != nil {
				return err
			}
			from = to - len(rest)
		}
		if err != nil {
			return fmt.Errorf("reading from the replication link: %w", err)
		}
		buf, from, to = room(buf, from, to)
	}
}

// room makes space after the unparsed bytes, enough for the rest of a partially read message.
func room(buf []byte, from, to int) ([]byte, int, int) {
	need := max(minReadBuffer, mirror.Size(buf[from:to]))
	switch {
	case need > len(buf), need < len(buf)/4 && len(buf) > maxKeptBuffer:
		larger := make([]byte, need)
		return larger, 0, copy(larger, buf[from:to])
	case from == to:
		return buf, 0, 0
	case len(buf)-from < need || to == len(buf):
		return buf, 0, copy(buf, buf[from:to])
	}
	return buf, from, to
}
