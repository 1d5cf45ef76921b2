package parttest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"strings"
	"testing"

	"amqpd/internal/plumbing/socket"
)

// TCPPair returns the two ends of a loopback TCP connection.
func TCPPair(t testing.TB) (mine, theirs net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	mine, err = net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	theirs, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return mine, theirs
}

// TLSPair is like TCPPair, after a TLS handshake.
func TLSPair(t testing.TB) (client, server net.Conn) {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	mine, theirs := TCPPair(t)
	c := tls.Client(mine, &tls.Config{InsecureSkipVerify: true})
	s := socket.Server(theirs, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
	shaken := make(chan error)
	go func() { shaken <- c.Handshake() }()
	if a, b := s.Handshake(), <-shaken; a != nil || b != nil {
		t.Fatal(a, b)
	}
	return c, s
}

// Patterned returns a body that differs from others in every part, so that a block which is reused too early shows.
func Patterned(i, size int) string {
	return strings.Repeat(fmt.Sprintf("<%04d>.", i), size/7+1)[:size]
}
