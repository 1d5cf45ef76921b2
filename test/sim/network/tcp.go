package network

import (
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	bufferSize  = 512 << 10             // unread bytes at which a writer waits
	segmentSize = 4 << 10               // the unit in which bytes pass a limited link
	sendAhead   = 20 * time.Millisecond // a writer waits while a limited link needs longer for its earlier bytes
	never       = time.Duration(math.MaxInt64)
)

// segment is data on its way.
type segment struct {
	data    []byte // nil ends the stream
	arrival time.Duration
}

// conn is one end of a TCP connection.
type conn struct {
	host *Host
	port uint16
	peer *conn
	err  error // why it has ended, or nil

	input    []segment
	unread   int           // bytes in input
	lastRead time.Duration // when Read last returned bytes
	reader   chan struct{} // held during Read
	readable *time.Timer   // wakes the reader

	busyUntil                   time.Duration // when a limited link has sent what was written
	silence                     time.Duration // how long the link has been down
	readDeadline, writeDeadline time.Duration
}

func newConn(h *Host, port uint16) *conn {
	c := &conn{host: h, port: port, reader: make(chan struct{}, 1), readable: time.NewTimer(0), readDeadline: never, writeDeadline: never}
	h.network.conns = append(h.network.conns, c)
	return c
}

// nextArrival returns when the first segment of the input can be read.
func (c *conn) nextArrival() time.Duration {
	if len(c.input) == 0 || !c.peer.host.Reaches(c.host) {
		return never
	}
	return c.input[0].arrival
}

// schedule wakes the reader when it can return.
func (c *conn) schedule() {
	switch at := min(c.nextArrival(), c.readDeadline); {
	case c.err != nil:
		c.readable.Reset(0)
	case at == never:
		c.readable.Stop()
	default:
		c.readable.Reset(at - c.host.network.now())
	}
}

func (c *conn) Read(p []byte) (int, error) {
	c.reader <- struct{}{}
	defer func() { <-c.reader }()
	for {
		switch now := c.host.network.now(); {
		case c.err != nil:
			return 0, &net.OpError{Op: "read", Err: c.err}
		case now >= c.readDeadline:
			return 0, os.ErrDeadlineExceeded
		case now < c.nextArrival():
			c.schedule()
			<-c.readable.C
		case c.input[0].data == nil:
			return 0, io.EOF
		default:
			return c.take(p, now), nil
		}
	}
}

// take moves the bytes that have arrived to p.
func (c *conn) take(p []byte, now time.Duration) (n int) {
	for n < len(p) && c.nextArrival() <= now && c.input[0].data != nil {
		first := &c.input[0]
		copied := copy(p[n:], first.data)
		n += copied
		first.data = first.data[copied:]
		if len(first.data) == 0 {
			c.input = c.input[1:]
		}
	}
	c.unread -= n
	c.lastRead = now
	return n
}

func (c *conn) Write(p []byte) (int, error) {
	for {
		switch {
		case c.err != nil:
			return 0, &net.OpError{Op: "write", Err: c.err}
		case c.host.network.now() >= c.writeDeadline:
			return 0, os.ErrDeadlineExceeded
		case c.peer.err != nil && c.peer.unread > 0 && c.peer.host.Reaches(c.host):
			return 0, &net.OpError{Op: "write", Err: syscall.EPIPE}
		case c.peer.unread >= bufferSize:
			time.Sleep(5 * time.Millisecond)
		case c.busyUntil > c.host.network.now()+sendAhead:
			time.Sleep(sendAhead)
		default:
			latency := c.host.network.latency(c.host, c.peer.host)
			for data := range slices.Chunk(slices.Clone(p), segmentSize) {
				c.send(data, latency)
			}
			return len(p), nil
		}
	}
}

func (c *conn) send(data []byte, latency time.Duration) {
	n, to := c.host.network, c.peer
	now := n.now()
	for _, value := range [...]uint64{uint64(now), uint64(c.host.IP.As4()[3]), uint64(len(data))} {
		n.Digest = (n.Digest ^ value) * 0x100000001b3 // FNV's prime
	}
	c.busyUntil = max(c.busyUntil, now)
	if limit := max(c.host.bandwidth, to.host.bandwidth); limit > 0 && n.betweenNodes(c.host, to.host) {
		c.busyUntil += time.Duration(len(data)) * time.Second / time.Duration(limit)
	}
	to.input = append(to.input, segment{data, c.busyUntil + latency})
	to.unread += len(data)
	if len(to.input) == 1 {
		to.schedule()
	}
}

// end closes this end. The peer still gets what was written.
func (c *conn) end(err error) {
	if c.err == nil {
		c.err = err
		c.send(nil, c.host.network.latency(c.host, c.peer.host))
		c.schedule()
	}
}

// abort is like end, but loses what the peer has not read.
func (c *conn) abort(err error) {
	if c.err == nil {
		c.peer.input = nil
		c.end(err)
	}
}

func (c *conn) Close() error {
	c.end(net.ErrClosed)
	return nil
}

// PeerClosed is what socket.PeerClosed returns for a simulated connection.
func (c *conn) PeerClosed() bool {
	if c.err != nil {
		return c.err != net.ErrClosed
	}
	return c.endHasArrived()
}

// endHasArrived reports whether the host knows that the peer has ended the connection, even if input is unread.
func (c *conn) endHasArrived() bool {
	now := c.host.network.now()
	return c.peer.err != nil && c.peer.host.Reaches(c.host) && !slices.ContainsFunc(c.input, func(s segment) bool { return s.arrival > now })
}

// Reset ends a connection, and loses what its peer has not read.
func Reset(c net.Conn) { c.(*conn).abort(net.ErrClosed) }

// Abandoned reports whether the server can know that a client has ended its connection, and has last read from it
// over some time ago.
func Abandoned(client net.Conn, ago time.Duration) bool {
	server := client.(*conn).peer
	return server.endHasArrived() && server.lastRead+ago < server.host.network.now()
}

func (c *conn) LocalAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.host.IP, c.port))
}

func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

func (c *conn) deadline(t time.Time) time.Duration {
	if t.IsZero() {
		return never
	}
	return c.host.network.now() + min(max(time.Until(t), 0), 1000*time.Hour)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.readDeadline = c.deadline(t)
	c.schedule()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline = c.deadline(t)
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	c.writeDeadline = c.deadline(t)
	return c.SetReadDeadline(t)
}
