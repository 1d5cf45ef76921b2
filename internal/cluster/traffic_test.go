package cluster

import (
	"io"
	"net"
	"runtime"
	"testing"
)

// Both ends count a connection's bytes, while it is open and after it is closed.
func TestTraffic(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux counts what goes over a connection")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	const up, down = 100_000, 7
	var here, there traffic
	ended := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			ended <- err
			return
		}
		conn = there.count(conn)
		defer conn.Close()
		if _, err = io.CopyN(io.Discard, conn, up); err == nil {
			_, err = conn.Write(make([]byte, down))
		}
		if err == nil {
			_, err = io.Copy(io.Discard, conn) // until the peer closes, by which time it has read everything
		}
		ended <- err
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn = here.count(conn)
	if _, err := conn.Write(make([]byte, up)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(conn, make([]byte, down)); err != nil {
		t.Fatal(err)
	}
	want := Traffic{Received: down, Sent: up}
	here.met(conn, Peer{ID: "b"}, false)
	if got, with := here.now(); got != want || with["b"] != want {
		t.Errorf("while it is open: %+v, want %+v", got, want)
	}
	for range 2 { // closing twice is allowed
		_ = conn.Close()
	}
	if got, with := here.now(); got != want || with["b"] != want {
		t.Errorf("after it: %+v, want %+v", got, want)
	}
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if got, _ := there.now(); got.Received-up > 1 || got.Sent != down { // the FIN counts as one byte
		t.Errorf("the other end: %+v", got)
	}
	if len(here.open) != 0 {
		t.Error("closed connections are still tracked")
	}
}
