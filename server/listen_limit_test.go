package server

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

// send connects, and writes a text. The connection stays open until the test ends.
func send(t *testing.T, address, text string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	_, _ = io.WriteString(c, text)
	return c
}

// replyOf reads up to a delimiter.
func replyOf(c net.Conn, delimiter byte) string {
	reply, _ := bufio.NewReader(c).ReadString(delimiter)
	return reply
}

// stompOverWebSocket is a request with further headers, and a CONNECT without a login.
func stompOverWebSocket(headers string) string {
	const frame = "CONNECT\n\n\x00"
	return "GET /ws HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: k\r\n" +
		headers + "\r\n" + string([]byte{0x81, 0x80 + byte(len(frame)), 0, 0, 0, 0}) + frame
}

const stompListeners = "stomp.listeners.tcp.1 = 127.0.0.1:0\nweb_stomp.tcp.ip = 127.0.0.1\nweb_stomp.tcp.port = 0\n"

func TestServe_GuestIsNotLocalForAnotherSiteOrThroughAProxy(t *testing.T) {
	n := startConfigured(t, stompListeners)
	for header, isLocal := range map[string]bool{
		"Origin: http://localhost:3000": true, "Origin: https://other.example": false, "X-Forwarded-For: 127.0.0.1": false,
	} {
		reply := replyOf(send(t, n.address("web-stomp"), stompOverWebSocket(header+"\r\n")), 0)
		if strings.Contains(reply, "CONNECTED") != isLocal {
			t.Errorf("STOMP with %s: %q", header, reply)
		}
		const request = "GET /api/whoami HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\n"
		reply = replyOf(send(t, n.address("http"), request+header+"\r\n\r\n"), '\n')
		if strings.Contains(reply, "200") != isLocal {
			t.Errorf("HTTP with %s: %q", header, reply)
		}
	}
}

func TestServe_LimitsTheConnectionsOfAProtocol(t *testing.T) {
	n := startConfigured(t, stompListeners+"stomp.max_connections = 1")
	first := send(t, n.address("stomp"), "CONNECT\n\n\x00")
	if reply := replyOf(first, 0); !strings.Contains(reply, "CONNECTED") {
		t.Fatalf("the first client gets %q", reply)
	}
	if reply := replyOf(send(t, n.address("web-stomp"), stompOverWebSocket("")), ')'); !strings.Contains(reply, "limit for stomp (1)") {
		t.Fatalf("a client over WebSocket gets %q", reply)
	}
	second := func() string { return replyOf(send(t, n.address("stomp"), "CONNECT\n\n\x00"), 0) }
	if reply := second(); !strings.Contains(reply, "limit for stomp (1) is reached") {
		t.Fatalf("the second client gets %q", reply)
	}
	first.Close()
	for end := time.Now().Add(30 * time.Second); !strings.Contains(second(), "CONNECTED"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the place of a closed connection is not free")
		}
	}
}

func TestServe_HTTPClientsWaitAtTheLimit(t *testing.T) {
	n := startConfigured(t, "management.tcp.max_connections = 1\nprometheus.tcp.max_connections = 1")
	for _, listener := range []string{"http", "metrics"} {
		const request = "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"
		first := send(t, n.address(listener), request)
		if reply := replyOf(first, '\n'); !strings.HasPrefix(reply, "HTTP/1.1") {
			t.Fatalf("%s: the first client gets %q", listener, reply)
		}
		second := send(t, n.address(listener), request)
		_ = second.SetDeadline(time.Now().Add(100 * time.Millisecond))
		if _, err := second.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%s: the second client does not wait: %v", listener, err)
		}
		first.Close()
		_ = second.SetDeadline(time.Now().Add(30 * time.Second))
		if reply := replyOf(second, '\n'); !strings.HasPrefix(reply, "HTTP/1.1") {
			t.Errorf("%s: after the first has left, the second client gets %q", listener, reply)
		}
	}
}
