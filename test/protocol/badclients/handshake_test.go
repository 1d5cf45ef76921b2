package badclients

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"amqpd/test/node"
)

// handshake returns the steps that a correct client sends, up to connection.open.
func handshake() [][]byte {
	return [][]byte{[]byte(protocolHeader), startOk(), tuneOk(), openVhost()}
}

// Sends garbage before and after every step of the handshake. The node must close only that
// connection.
func TestAbuse_Garbage(t *testing.T) {
	t.Parallel()
	v := start(t)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 400 {
		a := dial(t, v.Node)
		for _, step := range handshake()[:i%5] {
			a.send(step)
		}
		garbage := make([]byte, 1+random.IntN(2000))
		for i := range garbage {
			garbage[i] = byte(random.Uint32())
		}
		if i%2 == 0 {
			garbage[0] = byte(1 + random.IntN(3)) // a valid frame type, so parsing gets further
			garbage = append(garbage, frameEnd)
		}
		a.send(garbage)
		a.hangUp(i%3 == 0)
	}
	v.recovers(t)
}

// Sends the frames of a valid session with random bits flipped.
func TestAbuse_FlippedBits(t *testing.T) {
	t.Parallel()
	v := start(t)
	random := rand.New(rand.NewPCG(3, 4))
	var session []byte
	for _, step := range handshake() {
		session = append(session, step...)
	}
	session = method(session, 1, channelOpen, []byte{0})
	session = declare(session, 1, "flipped", 8, nested(3))
	for range 5 {
		session = frame(header(publish(session, 1, "flipped"), 1, 5, noProperties), frameBody, 1, []byte("hello"))
	}
	for i := range 1000 {
		b := append([]byte(nil), session...)
		for range 1 + random.IntN(4) {
			b[len(protocolHeader)+random.IntN(len(b)-len(protocolHeader))] ^= 1 << random.IntN(8)
		}
		a := dial(t, v.Node)
		a.send(b)
		if i%10 == 0 {
			a.nc.(*net.TCPConn).CloseWrite()
			a.nc.SetReadDeadline(time.Now().Add(node.Patience))
			if _, err := io.Copy(io.Discard, a.nc); isTimeout(err) {
				t.Errorf("session %d: the socket is still open long after the client closed it", i)
			}
		}
		a.hangUp(i%2 == 0)
	}
	v.recovers(t)
}

// Sends every prefix of a handshake and a publish, then closes the socket.
func TestAbuse_HalfFrames(t *testing.T) {
	t.Parallel()
	v := start(t)
	var session []byte
	for _, step := range handshake() {
		session = append(session, step...)
	}
	session = method(session, 1, channelOpen, []byte{0})
	session = header(publish(session, 1, "amq.none"), 1, 5, noProperties)
	session = frame(session, frameBody, 1, []byte("hello"))
	for cut := range session {
		a := dial(t, v.Node)
		a.send(session[:cut])
		a.hangUp(cut%2 == 0)
	}
	v.recovers(t)
}

// 500 clients that stall in the handshake do not delay other clients, and are dropped after the
// handshake timeout.
func TestAbuse_UnfinishedHandshakes(t *testing.T) {
	t.Parallel()
	const timeout = 10 * time.Second // also applies to the well-behaved client
	v := start(t, "--handshake-timeout", timeout.String())
	begin := time.Now()
	var abusers []*abuser
	for i := range 500 {
		a := dial(t, v.Node)
		for _, step := range handshake()[:i%4] {
			a.send(step)
		}
		abusers = append(abusers, a)
	}
	opened := time.Since(begin)
	v.alive(t)
	for i, a := range abusers {
		a.nc.SetReadDeadline(time.Now().Add(node.Patience))
		if _, err := io.Copy(io.Discard, a.nc); isTimeout(err) {
			t.Fatalf("connection %d is open %v after its handshake timeout", i, time.Since(begin)-timeout)
		}
	}
	// The last connection must not be dropped before its timeout.
	if took := time.Since(begin); took < timeout {
		t.Errorf("all unfinished handshakes were dropped within %v of %v", took, timeout)
	} else if late := took - opened - timeout; late > 10*time.Second {
		t.Errorf("unfinished handshakes were dropped %v late", late)
	}
	v.recovers(t)
}

// A handshake sent one byte at a time succeeds.
func TestAbuse_ByteByByte(t *testing.T) {
	t.Parallel()
	v := start(t)
	a := dial(t, v.Node)
	for i, step := range handshake() {
		for _, b := range step {
			a.send([]byte{b})
		}
		if want := []uint32{connectionStart, connectionTune, 0, connectionOpenOk}[i]; want != 0 {
			a.expect(want)
		}
	}
	a.hangUp(true)
	v.recovers(t)
}

// isTimeout reports whether err is a timeout, which means that the socket is still open.
func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}
