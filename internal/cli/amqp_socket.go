package cli

import (
	"io"
	"net"
	"sync/atomic"
	"time"

	"amqpd/internal/plumbing/socket"
)

// brokerSocket is the socket that the AMQP library gets. It makes up for two weaknesses of the library.
//
// First, the library writes every message with its own system call. Here the writes go into a buffer, which a goroutine empties.
//
// Second, its check of heartbeats fails while a write waits, as a publisher's write does during an alarm. The library renews the
// read deadline in the goroutine that also sends heartbeats, and that goroutine waits behind the write. So the deadline would
// pass although the broker's heartbeats arrive. And after a failed read the library waits for the write before it closes the
// socket, so a broker that has frozen would hold the command forever.
type brokerSocket struct {
	net.Conn
	unsent  *socket.Pipe
	silence atomic.Int64 // how long the broker may send nothing, as a time.Duration; 0 during the handshake
}

func newBrokerSocket(conn net.Conn) *brokerSocket {
	unsent, toSend := socket.NewPipe("", "")
	go func() {
		defer toSend.Close()         // fails all later writes
		_, _ = io.Copy(conn, toSend) // the next read reports why the connection has ended
	}()
	return &brokerSocket{Conn: conn, unsent: unsent}
}

// Write waits only while the buffer is full.
func (s *brokerSocket) Write(b []byte) (int, error) { return s.unsent.Write(b) }

// Close drops what is unsent. No result depends on that, because the commands wait for the broker's answers.
func (s *brokerSocket) Close() error {
	_ = s.unsent.Close()
	return s.Conn.Close()
}

// SetReadDeadline applies the time until the deadline to every later read, too.
func (s *brokerSocket) SetReadDeadline(deadline time.Time) error {
	s.silence.Store(int64(time.Until(deadline)))
	return s.Conn.SetReadDeadline(deadline)
}

// Read closes the socket if it fails, which ends a waiting write.
func (s *brokerSocket) Read(b []byte) (int, error) {
	if silence := time.Duration(s.silence.Load()); silence > 0 {
		_ = s.Conn.SetReadDeadline(time.Now().Add(silence)) // on a closed socket, the read fails too
	}
	n, err := s.Conn.Read(b)
	if err != nil {
		_ = s.Close()
	}
	return n, err
}
