package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// logged captures log output for a test.
type logged struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

// count returns the number of lines that contain text.
func (l *logged) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.buf.String(), text)
}

func (l *logged) into(c *Config) { c.Log = slog.New(slog.NewTextHandler(l, nil)) }

// Random bytes and other protocols get no answer on either port, and cause one log line.
func TestUnknownPeers_GetNoAnswer(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		var l logged
		a := w.start("a", l.into)
		w.ready(a)
		stranger := w.network.Host("10.0.0.9")
		garbage := make([]byte, 4096)
		rand.NewChaCha8([32]byte{1}).Read(garbage)
		hello := keyringOf(t, Credentials{Secrets: []string{"another secret"}}).all()[0]
		const port = "10.0.0.1:7946"
		for name, text := range map[string][]byte{
			"garbage": garbage, "http": []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n" + strings.Repeat(" ", 100)),
			"almost": append([]byte(helloMagic), garbage...), "short": garbage[:10], "nothing": nil,
		} {
			if answer := say(t, stranger, port, text); len(answer) > 0 {
				t.Errorf("%s at %s is answered by %q", name, port, answer)
			}
		}
		conn := dialTest(t, stranger, port)
		if err := tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).Handshake(); err == nil {
			t.Error("TLS without the secret")
		}
		conn = dialTest(t, stranger, port)
		if _, _, err := hello.greet(conn, true, introduction{Service: serviceMeet}); err == nil {
			t.Error("a wrong secret was accepted")
		}
		socket, err := stranger.ListenPacket("10.0.0.9:7946")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if n, _, err := socket.ReadFrom(make([]byte, 1000)); err == nil {
				t.Errorf("a datagram of %d bytes in answer", n)
			}
		}()
		for n := range 100 {
			socket.WriteTo(garbage[:n*10], &net.UDPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 7946})
		}
		pass(10 * time.Second)
		socket.Close()
		if n := l.count("refused at a cluster port"); n != 1 {
			t.Errorf("%d lines in the log:\n%s", n, l.buf.String())
		}
		a.propose(t, "the node goes on")
	})
}

func keyringOf(t testing.TB, c Credentials) *Keyring {
	t.Helper()
	r, err := NewKeyring(c)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func dialTest(t *testing.T, from Network, to string) net.Conn {
	t.Helper()
	conn, err := from.Dial(t.Context(), to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// say sends text and returns everything received until the peer closes the connection.
func say(t *testing.T, from Network, to string, text []byte) []byte {
	t.Helper()
	conn := dialTest(t, from, to)
	go conn.Write(text)
	answer, _ := io.ReadAll(conn)
	return answer
}

// Nodes with different secrets do not discover each other, and each side logs the reason once.
func TestUnknownPeers_OtherSecret(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		var la, lb logged
		a := w.start("a", la.into)
		w.ready(a)
		b := w.start("b", func(c *Config) { c.Secret, c.Expect = "a secrex", 2; lb.into(c) })
		pass(time.Minute)
		if b.Status().Cluster != "" || len(a.Members()) != 1 || la.count("refused at a cluster port") != 1 {
			t.Errorf("%+v\n%s", a.Members(), la.buf.String())
		}
	})
}

// Two clusters that share a secret stay separate when they discover each other.
func TestUnknownPeers_OtherCluster(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		var l logged
		a := w.start("a", func(c *Config) { c.Join = nil; l.into(c) })
		b := w.start("b", func(c *Config) { c.Join = nil })
		w.ready(a, b)
		b.kill()
		b = w.start("b", nil)
		w.ready(b)
		pass(5 * time.Minute)
		if len(a.Members()) != 1 || len(b.Members()) != 1 {
			t.Errorf("%+v\n%+v", a.Members(), b.Members())
		}
		if n := l.count("belongs to another cluster"); n != 1 {
			t.Errorf("%d lines in the log:\n%s", n, l.buf.String())
		}
		if _, err := b.Dial(t.Context(), "id-a", "queues"); !errors.Is(err, ErrAway) {
			t.Errorf("%v", err)
		}
	})
}

func TestStart_Refuses(t *testing.T) {
	w := &testCluster{t: t, network: NewMemoryNetwork(), secret: "a secret"}
	for name, change := range map[string]func(*Config){
		"no secret":       func(c *Config) { c.Secret = "" },
		"no port":         func(c *Config) { c.Listen = "10.0.0.1" },
		"last port":       func(c *Config) { c.Listen = "10.0.0.1:65535" },
		"other's address": func(c *Config) { c.Listen = "10.0.0.2:7946" },
		"long name":       func(c *Config) { c.Name = strings.Repeat("n", 500) },
	} {
		c := w.config("a", change)
		c.FS, c.Machine = nil, &recorder{w: w}
		c.Dir = t.TempDir() + "/consensus"
		if n, err := Start(c); err == nil {
			n.Close()
			t.Errorf("%s is taken", name)
		}
	}
}

// The caller's services work over plain and encrypted connections.
func TestDial(t *testing.T) {
	for _, encrypt := range []bool{false, true} {
		inMemory(t, func(t *testing.T, w *testCluster) {
			with := func(c *Config) { c.Expect, c.Encrypt = 2, encrypt }
			a, b := w.start("a", with), w.start("b", with)
			w.ready(a, b)
			b.Handle("echo", func(peer Peer, conn net.Conn) {
				json.NewEncoder(conn).Encode(peer)
				io.Copy(conn, conn)
			})
			conn, err := a.Dial(t.Context(), "id-b", "echo")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, is := conn.(*tls.Conn); is != encrypt {
				t.Errorf("%T", conn)
			}
			var peer Peer
			if err := json.NewDecoder(conn).Decode(&peer); err != nil || peer != (Peer{"id-a", a.process}) {
				t.Errorf("%+v, %v", peer, err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			for _, to := range []struct{ id, service string }{{"id-b", "other"}, {"id-x", "echo"}} {
				if _, err := a.Dial(ctx, to.id, to.service); !errors.Is(err, ErrAway) {
					t.Errorf("%v: %v", to, err)
				}
			}
		})
	}
}

// FuzzReceive feeds arbitrary bytes to the server handshake, with or without a valid hello.
func FuzzReceive(f *testing.F) {
	k := keyringOf(f, Credentials{Secrets: []string{"secret"}})
	hello := helloOf(k.all()[0])
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add(hello)
	f.Add(append(hello, 0, 2, '{', '}'))
	f.Add(append(hello, 255, 255))
	f.Fuzz(func(t *testing.T, data []byte) {
		near, far := net.Pipe()
		go func() {
			near.Write(data)
			near.Close()
		}()
		go io.Copy(io.Discard, near)
		if peer, _, err := k.receive(far, introduction{ID: "a"}, func(introduction) string { return "" }); err == nil {
			t.Errorf("%+v is taken", peer)
		}
		far.Close()
	})
}

// helloOf returns a valid hello, as an eavesdropper would record it.
func helloOf(k *keys) []byte {
	near, far := net.Pipe()
	go k.greet(near, false, introduction{ID: "b"})
	hello := make([]byte, helloSize)
	io.ReadFull(far, hello)
	far.Close()
	return hello
}

// FuzzBundle decodes arbitrary bundles.
func FuzzBundle(f *testing.F) {
	b := (&bundle{node: "id", process: 1, floor: 2}).appendHead(nil)
	for _, i := range []item{
		{kind: itemEntry, serial: 3, payload: []byte("x")},
		{kind: itemRegister, serial: 4, about: []byte("{}"), payload: []byte("y")},
		{kind: itemFence, target: "id", targetProcess: 5, payload: []byte("z")},
	} {
		b = i.append(b)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := readBundle(data)
		if err != nil {
			return
		}
		again := b.appendHead(nil)
		for _, i := range b.items {
			again = i.append(again)
		}
		if same, err := readBundle(again); err != nil || len(same.items) != len(b.items) {
			t.Errorf("%x becomes %x: %v", data, again, err)
		}
	})
}
