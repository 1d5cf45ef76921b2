package socket

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
)

// Encrypted is a connection with TLS: a *TLS or a *tls.Conn.
type Encrypted interface {
	net.Conn
	Handshake() error
	ConnectionState() tls.ConnectionState
	NetConn() net.Conn
}

// TLS is a tls.Conn that can be written without blocking, and that reads and writes many records with one system call.
// Between calls it has a buffer only for records that the socket has not taken, or the reader has not asked for.
//
// Unlike that of a tls.Conn, a write may be continued after a timeout. SealNow and WriteSome are for one goroutine at a
// time, and not during a Write.
type TLS struct {
	*tls.Conn
	under   transport
	reading sync.Mutex // held during Read and Await
	first   [1]byte    // guarded by reading: the byte that Await has read
	awaited int        // guarded by reading: 1 if first is valid
	writing sync.Mutex // held during Write
}

// Server is like tls.Server. It returns a *TLS if conn is a socket.
func Server(conn net.Conn, config *tls.Config) Encrypted { return encrypt(conn, config, tls.Server) }

// Client is the same for tls.Client.
func Client(conn net.Conn, config *tls.Config) Encrypted { return encrypt(conn, config, tls.Client) }

// receiver is a *TCP, or a connection that embeds one.
type receiver interface {
	receive(fd int, p []byte) (int, error)
}

func encrypt(conn net.Conn, config *tls.Config, side func(net.Conn, *tls.Config) *tls.Conn) Encrypted {
	raw := Raw(conn)
	if raw == nil {
		return side(conn, config)
	}
	t := &TLS{under: transport{Conn: conn, raw: raw, receive: Read}}
	if tcp, is := conn.(receiver); is {
		t.under.receive = tcp.receive
	}
	t.Conn = side(&t.under, config)
	return t
}

// NetConn returns the connection that carries the records.
func (t *TLS) NetConn() net.Conn { return t.under.Conn }

// Handshake runs the handshake, unless that is done. Read and Write call it.
func (t *TLS) Handshake() error {
	if t.under.established.Load() {
		return nil
	}
	err := t.Conn.Handshake()
	t.under.established.Store(err == nil)
	return err
}

// Await waits until a Read of size bytes will not block, so that the caller needs no buffer meanwhile.
func (t *TLS) Await(size int) error {
	err := t.Handshake()
	t.reading.Lock()
	defer t.reading.Unlock()
	if err == nil && t.awaited == 0 {
		t.under.wanted = size
		if t.awaited, err = t.Conn.Read(t.first[:]); t.awaited > 0 {
			return nil // tls.Conn repeats a lasting error
		}
	}
	return err
}

// Read waits for one record, and adds those that have arrived with it.
func (t *TLS) Read(p []byte) (n int, err error) {
	if err := t.Handshake(); err != nil {
		return 0, err
	}
	t.reading.Lock()
	defer t.reading.Unlock()
	if t.under.wanted = len(p); t.awaited > 0 && len(p) > 0 {
		p[0], n, t.awaited, t.under.wanted = t.first[0], 1, 0, 0
	}
	for ; n < len(p) && err == nil; t.under.wanted = 0 {
		var more int
		more, err = t.Conn.Read(p[n:])
		n += more
	}
	if errors.Is(err, errDrained) {
		err = nil
	}
	return n, err
}

// Write returns when the socket has taken all of p.
func (t *TLS) Write(p []byte) (n int, err error) {
	if err := t.Handshake(); err != nil {
		return 0, err
	}
	t.writing.Lock()
	defer t.writing.Unlock()
	for err == nil && (n < len(p) || t.Pending()) {
		var more int
		more, err = t.WriteSome([][]byte{p[n:]})
		n += more
	}
	return n, err
}

// writeAll is Write for several buffers, whose records share system calls. It uses up the buffers.
func (t *TLS) writeAll(buffers [][]byte) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	for len(buffers) > 0 || t.Pending() {
		n, err := t.WriteSome(buffers)
		if err != nil {
			return err
		}
		for len(buffers) > 0 && n >= len(buffers[0]) {
			n -= len(buffers[0])
			buffers = buffers[1:]
		}
		if n > 0 {
			buffers[0] = buffers[0][n:]
		}
	}
	return nil
}

// writeNow is SealNow for a caller that does not look after pending records. If the socket is full, a goroutine sends them.
func (t *TLS) writeNow(buffers [][]byte) int {
	if !t.writing.TryLock() {
		return 0
	}
	defer t.writing.Unlock()
	n := t.SealNow(buffers)
	if n > 0 && t.Pending() {
		go func() { _ = t.writeAll(nil) }() // the next Write or Read reports a broken connection
	}
	return n
}

// SealNow encrypts the front of the buffers until the socket is full, and returns that number of bytes. The caller must
// then check Pending. SealNow takes nothing before the handshake is done, and leaves errors to WriteSome.
func (t *TLS) SealNow(buffers [][]byte) int {
	if !t.under.established.Load() || t.Pending() {
		return 0
	}
	n, _ := t.seal(buffers)
	return n
}

// Pending reports whether there are encrypted bytes that the socket has not taken. WriteSome sends them.
func (t *TLS) Pending() bool { return t.under.pending.Load() }

// WriteSome waits until the socket takes some of the pending bytes or the write deadline passes. If none are pending, it is
// like SealNow.
func (t *TLS) WriteSome(buffers [][]byte) (int, error) {
	if err := t.Handshake(); err != nil {
		return 0, err
	}
	if t.Pending() {
		return 0, whenWritable(t.under.raw, t.under.send)
	}
	return t.seal(buffers)
}

// seal encrypts and sends the buffers, sealSize bytes at a time, until the socket leaves some pending.
func (t *TLS) seal(buffers [][]byte) (n int, err error) {
	t.under.gathering.Store(true)
	defer func() {
		t.under.gathering.Store(false)
		t.under.sendNow()
	}()
	for _, b := range buffers {
		for len(b) > 0 {
			took, err := t.Conn.Write(b[:min(len(b), sealSize-n%sealSize)])
			if n, b = n+took, b[took:]; err != nil {
				return n, err
			}
			if n%sealSize != 0 {
				continue
			}
			if t.under.sendNow(); t.Pending() || n >= sealMax {
				return n, nil
			}
		}
	}
	return n, nil
}

// Plain returns the connection below the TLS of conn, or conn if it has none.
func Plain(conn net.Conn) net.Conn {
	for {
		upper, is := conn.(interface{ NetConn() net.Conn })
		if !is {
			return conn
		}
		conn = upper.NetConn()
	}
}
