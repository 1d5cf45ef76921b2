package socket

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/admission"
)

// fallsSilent is a client's connection that stops after some reads and writes, until it is closed.
type fallsSilent struct {
	net.Conn
	calls int
	ended <-chan struct{}
}

func (c *fallsSilent) pass(f func([]byte) (int, error), p []byte) (int, error) {
	c.calls--
	if c.calls < 0 {
		<-c.ended
		return 0, io.EOF
	}
	return f(p)
}

func (c *fallsSilent) Read(p []byte) (int, error)  { return c.pass(c.Conn.Read, p) }
func (c *fallsSilent) Write(p []byte) (int, error) { return c.pass(c.Conn.Write, p) }

// allCalls is more reads and writes than a handshake has.
const allCalls = 10

// shakeHands starts both sides of a handshake, and returns the server's side and its result.
func shakeHands(t *testing.T, h *Handshakes, version uint16, calls int) (*tls.Conn, <-chan error) {
	near, far := net.Pipe()
	t.Cleanup(func() { _ = far.Close() })
	client := tls.Client(&fallsSilent{far, calls, t.Context().Done()}, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
	server, result := h.StandardServer(near), make(chan error, 1)
	go func() { _ = client.Handshake() }()
	go func() { result <- server.Handshake() }()
	synctest.Wait()
	return server, result
}

func TestHandshakes_SilentClientHoldsNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHandshakes(serverConfig(), new(admission.Line))
		for _, version := range []uint16{tls.VersionTLS11, tls.VersionTLS12, tls.VersionTLS13} { // the first is refused
			for calls := range allCalls {
				shakeHands(t, h, version, calls)
				own, _ := h.own.Use()
				shared, _ := h.shared.Use()
				if own+shared > 0 {
					t.Fatalf("%s: a client that stops after %d calls holds a slot", tls.VersionName(version), calls)
				}
			}
		}
	})
}

func TestHandshakes_StormHoldsUpOnlyItsListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const work = 100 * time.Millisecond
		var begun atomic.Int64
		config, shared := serverConfig(), new(admission.Line)
		config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			begun.Add(1)
			time.Sleep(work)
			return nil, nil
		}
		stormed := NewHandshakes(config, shared)
		var results []<-chan error
		for range 30 * admission.Slots() {
			_, result := shakeHands(t, stormed, 0, allCalls)
			results = append(results, result)
		}
		if begun.Load() != int64(admission.Slots()) {
			t.Errorf("%d handshakes run at once", begun.Load())
		}
		closed, ofClosed := shakeHands(t, stormed, 0, allCalls)
		_ = closed.Close()
		late, ofLate := shakeHands(t, stormed, 0, allCalls)
		_ = late.SetReadDeadline(time.Now())

		began := time.Now()
		_, other := shakeHands(t, NewHandshakes(serverConfig(), shared), 0, allCalls)
		err := <-other
		if time.Since(began) > 10*work {
			t.Errorf("the client of another listener has waited for %v", time.Since(began))
		}
		for _, result := range results {
			err = errors.Join(err, <-result)
		}
		if err != nil || <-ofClosed == nil || <-ofLate == nil || begun.Load() != int64(len(results)) {
			t.Errorf("%d handshakes for the %d clients that have stayed: %v", begun.Load(), len(results), err)
		}
	})
}
