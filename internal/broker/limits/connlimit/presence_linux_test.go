package connlimit

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/plumbing/socket"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// abandoned returns a connection whose client has sent a login, which was read, then behind, and has closed.
func abandoned(t *testing.T, encrypted bool, behind string) net.Conn {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	client, server := must(net.Dial("tcp", l.Addr().String())), must(l.Accept())
	t.Cleanup(func() { server.Close() })
	if encrypted {
		key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		template := &x509.Certificate{SerialNumber: big.NewInt(1)}
		chain := [][]byte{must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}
		server = socket.Server(server, &tls.Config{Certificates: []tls.Certificate{{Certificate: chain, PrivateKey: key}}})
		client = tls.Client(client, &tls.Config{InsecureSkipVerify: true})
	}
	go func() {
		defer client.Close()
		must(io.WriteString(client, "login"))
		must(io.WriteString(client, behind))
	}()
	must(io.ReadFull(server, make([]byte, len("login"))))
	for !socket.PeerClosed(server) {
		time.Sleep(time.Millisecond)
	}
	return server
}

func TestPresence_ClosedClientCountsWhileItHasInput(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		for _, behind := range []string{"", "message"} {
			nc := abandoned(t, encrypted, behind)
			var ending atomic.Bool
			for _, pipelined := range []bool{false, true, false} {
				if got := Presence(nc, pipelined, &ending)(); got != (pipelined || behind != "") {
					t.Errorf("TLS %t, pipelined %t, %q unread: present is %t", encrypted, pipelined, behind, got)
				}
			}
			ending.Store(true)
			if Presence(nc, true, &ending)() {
				t.Error("a connection that the node has ended is present")
			}
			if rest := must(io.ReadAll(nc)); string(rest) != behind {
				t.Errorf("TLS %t: %q is left of %q", encrypted, rest, behind)
			}
		}
	}
}
