package broker

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime/debug"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/limits/connlimit"
	"amqpd/internal/broker/parttest"
	"amqpd/internal/protocol/amqp091"
)

// A wake-up may find the inbox empty, because an earlier one ran its function. The connection
// continues.
func TestInterruptWithoutRequestContinues(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	c := b.theOnly(t)
	for range 200 {
		ran := make(chan struct{}, 2)
		c.post(func() { ran <- struct{}{} })
		c.post(func() { ran <- struct{}{} })
		<-ran
		<-ran
		_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // a wake-up whose function has already run
	}
	k.channel(2)
}

func TestInterruptedBeforeAndAfterClose(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		state connState
		err   error
		on    bool
	}{
		{opening, os.ErrDeadlineExceeded, true},
		{running, os.ErrDeadlineExceeded, true},
		{running, errors.New("reset by peer"), false},
		{closing, os.ErrDeadlineExceeded, false},
	} {
		t.Run(fmt.Sprint(row.state, row.err), func(t *testing.T) {
			_, theirs := parttest.TCPPair(t)
			defer theirs.Close()
			c := newConn(open(t, Options{}), theirs, amqp091.Protocol())
			c.state = row.state
			if on := c.interrupted(row.err); on != row.on {
				t.Errorf("goes on: %t, want %t", on, row.on)
			}
		})
	}
}

// Posting to a closing connection does not shorten its close.
func TestPostWhileClosingKeepsTheSocketOpen(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	c := b.theOnly(t)
	forceClose([]*conn{c}, amqp.ConnectionForced("first"))
	if m := want[amqp.ConnectionClose](k, 0); m.ReplyCode != 320 || m.ReplyText != "CONNECTION_FORCED - first" {
		t.Fatalf("got %+v", m)
	}
	forceClose([]*conn{c}, amqp.ConnectionForced("second"))
	for range 3 { // still answered, and not closed a second time
		call[amqp.ConnectionCloseOk](k, 0, &amqp.ConnectionClose{ReplyCode: 200})
	}
	k.send(0, &amqp.ConnectionCloseOk{})
	if f, ok := k.frameOrEnd(); ok {
		t.Fatalf("got %+v, want the end", f)
	}
}

// balanced is a connection through a load balancer.
type balanced struct {
	net.Conn
	client, proxy string
}

func (b balanced) RemoteAddr() net.Addr    { return &net.TCPAddr{IP: net.ParseIP(b.client)} }
func (b balanced) ProxyAddr() *net.TCPAddr { return &net.TCPAddr{IP: net.ParseIP(b.proxy)} }

func TestPeerIP_IsLoopbackOnlyIfClientAndBalancerAre(t *testing.T) {
	t.Parallel()
	for c, want := range map[balanced]string{
		{client: "127.0.0.1", proxy: "127.0.0.2"}: "127.0.0.2",
		{client: "192.0.2.1", proxy: "127.0.0.1"}: "192.0.2.1",
		{client: "127.0.0.1", proxy: "192.0.2.2"}: "192.0.2.2",
	} {
		if got := connlimit.PeerIP(c).String(); got != want {
			t.Errorf("%+v counts as %s, want %s", c, got, want)
		}
	}
}

// A connection goes on where it was when its reader moves to a new goroutine, even within a frame.
func TestReaderIsRenewed(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	c, frame := b.theOnly(t), amqp.ChannelOpen{}.Append(nil, 2)
	k.write(frame[:5])
	eventually(t, "the reader has a new goroutine", func() bool {
		stack := make(chan []byte)
		c.post(func() { stack <- debug.Stack() })
		return !bytes.Contains(<-stack, []byte("(*conn).serve"))
	})
	k.write(frame[5:])
	want[amqp.ChannelOpenOk](k, 2)
}
