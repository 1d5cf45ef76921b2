package cluster

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"log/slog"
	"math/big"
	"net"
	"testing"
	"time"
)

// issue returns a server-only certificate signed by authority, or a CA certificate if authority is
// nil.
func issue(t *testing.T, authority *tls.Certificate, valid time.Duration) *tls.Certificate {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: rand.Text()}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(valid),
		IsCA: authority == nil, BasicConstraintsValid: true, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if authority == nil {
		authority = &tls.Certificate{Leaf: template, PrivateKey: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, authority.Leaf, private.Public(), authority.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}
}

// visitor returns streams that connect from a host without a node.
func (w *testCluster) visitor(c Credentials) *streams {
	return newStreams(w.network.Host("10.0.0.9"), keyringOf(w.t, c), slog.New(slog.DiscardHandler))
}

// The secret is rotated node by node without any node losing contact with another.
func TestKeyring_Rotation(t *testing.T) {
	for name, steps := range map[string][][]string{
		"accepted first": {{"old", "new"}, {"new", "old"}, {"new"}},
		"used at once":   {{"new", "old"}, {"new"}},
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, w *testCluster) {
				w.secret = "old"
				a, b, c := w.three()
				nodes := []*testNode{a, b, c}
				for _, n := range nodes {
					n.Handle("nothing", untilClosed)
				}
				pass(gossipInterval)
				for _, secrets := range steps {
					for _, n := range nodes {
						if err := n.Node.config.Keyring.Set(Credentials{Secrets: secrets}); err != nil {
							t.Fatal(err)
						}
						for range 4 {
							pass(500 * time.Millisecond)
							everyPair(t, nodes)
						}
					}
				}
				if _, _, err := w.visitor(Credentials{Secrets: []string{"old"}}).dial(t.Context(), "10.0.0.1:7946", request{service: serviceMeet}); !hungUp(err) {
					t.Errorf("with the old secret: %v", err)
				}
				w.secret = "new"
				c.kill()
				c = w.start("c", nil)
				w.ready(c)
				w.connected(a, b, c)
			})
		})
	}
}

// everyPair checks that all nodes have a lease and reach each other by gossip and by TCP.
func everyPair(t *testing.T, nodes []*testNode) {
	t.Helper()
	for _, n := range nodes {
		for _, m := range n.Members() {
			conn, err := n.Dial(t.Context(), m.ID, "nothing")
			if err != nil || !n.Leased() || !m.Present || !m.Self && !m.Heard {
				t.Fatalf("%s (lease %t) sees %+v: %v", n.config.Name, n.Leased(), m, err)
			}
			conn.Close()
		}
	}
}

func TestKeyring_BadCredentialsChangeNothing(t *testing.T) {
	r := keyringOf(t, Credentials{Secrets: []string{"one", "two", "one"}})
	for _, secrets := range [][]string{nil, {"three", ""}} {
		if r.Set(Credentials{Secrets: secrets}) == nil || len(r.all()) != 2 {
			t.Errorf("%q leaves %d secrets", secrets, len(r.all()))
		}
	}
}

// With CAs configured, a peer needs both the secret and a certificate, whichever side connects.
func TestKeyring_Authorities(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		authority, pool := issue(t, nil, time.Hour), x509.NewCertPool()
		pool.AddCert(authority.Leaf)
		secrets := []string{w.secret}
		var l logged
		with := func(c *Config) {
			l.into(c)
			c.Expect, c.Keyring = 2, keyringOf(t, Credentials{Secrets: secrets, Certificate: issue(t, authority, time.Hour), Authorities: pool})
		}
		a, b := w.start("a", with), w.start("b", with)
		w.ready(a, b)
		for name, c := range map[string]Credentials{
			"no certificate":    {Secrets: secrets},
			"another authority": {Secrets: secrets, Certificate: issue(t, issue(t, nil, time.Hour), time.Hour)},
			"expired":           {Secrets: secrets, Certificate: issue(t, authority, -time.Minute)},
			"another secret":    {Secrets: []string{"another"}, Certificate: issue(t, authority, time.Hour)},
		} {
			for _, r := range []request{{service: serviceMeet}, {service: serviceMeet, plain: true}, {service: serviceGossip, plain: true}} {
				if _, _, err := w.visitor(c).dial(t.Context(), "10.0.0.1:7946", r); err == nil {
					t.Errorf("%s: %+v is served", name, r)
				}
			}
		}
		c := w.start("c", expect(2))
		pass(20 * time.Second)
		if _, err := a.ask(t.Context(), "10.0.0.3:7946", question{Ask: "who"}); err == nil || c.Status().Cluster != "" {
			t.Errorf("a node without a certificate is asked (%v), or has joined %q", err, c.Status().Cluster)
		}
		if l.count(badCertificate) == 0 {
			t.Errorf("the log says\n%s", l.buf.String())
		}
		if err := c.Node.config.Keyring.Set(Credentials{Secrets: secrets, Certificate: issue(t, authority, time.Hour), Authorities: pool}); err != nil {
			t.Fatal(err)
		}
		w.ready(c)
	})
}

func TestCredentials_MaxChain(t *testing.T) {
	authority, pool := issue(t, nil, time.Hour), x509.NewCertPool()
	pool.AddCert(authority.Leaf)
	chain := []*x509.Certificate{issue(t, authority, time.Hour).Leaf}
	for most, accepted := range []bool{true, false, true} {
		if err := (Credentials{Authorities: pool, MaxChain: most}).Verify(chain); (err == nil) != accepted {
			t.Errorf("%d: %v", most, err)
		}
	}
}

// A node with Encrypt refuses plain connections, and a node without it then reconnects with TLS.
func TestEncrypt_RefusesPlain(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", func(c *Config) { c.Expect, c.Encrypt = 2, true })
		b := w.start("b", func(c *Config) { c.Expect, c.Private = 2, []string{"private"} })
		w.ready(a, b)
		const address = "10.0.0.1:7946"
		if _, _, err := b.streams.connect(t.Context(), address, b.streams.keyring.all()[0], request{service: serviceRaft, plain: true}); refusalOf(err) != needsTLS {
			t.Errorf("%s: %v", address, err)
		}
		for _, test := range []struct {
			to        *testNode
			service   string
			encrypted bool
		}{{a, "bulk", true}, {b, "bulk", false}, {b, "private", true}} {
			test.to.Handle(test.service, untilClosed)
			conn, err := b.Dial(t.Context(), test.to.config.ID, test.service)
			if _, encrypted := conn.(*tls.Conn); err != nil || encrypted != test.encrypted {
				t.Fatalf("%s of %s: %T, %v", test.service, test.to.config.Name, conn, err)
			}
			conn.Close()
		}
	})
}

// tapped is a connection that records the bytes sent.
type tapped struct {
	net.Conn
	sent *bytes.Buffer
}

func (c tapped) Write(p []byte) (int, error) {
	c.sent.Write(p)
	return c.Conn.Write(p)
}

// Commands require a secret and TLS. Their traffic reveals nothing and cannot be replayed.
func TestCommands(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		taken := make(chan net.Conn, 8)
		a := w.start("a", func(c *Config) { c.Expect, c.Commands = 2, func(conn net.Conn) { taken <- conn } }) // the node is still waiting for a cluster
		k := a.streams.keyring.all()[0]
		from, sent := w.network.Host("10.0.0.9"), &bytes.Buffer{}
		if _, _, err := k.greet(dialTest(t, from, "10.0.0.1:7946"), false, introduction{Service: serviceCommands}); refusalOf(err) != needsTLS {
			t.Errorf("without TLS: %v", err)
		}
		_, conn, err := k.greet(tapped{dialTest(t, from, "10.0.0.1:7946"), sent}, true, introduction{Service: serviceCommands})
		if err != nil {
			t.Fatal(err)
		}
		served := <-taken
		defer served.Close()
		if _, err := io.WriteString(conn, "reset"); err != nil || bytes.Contains(sent.Bytes(), []byte(w.secret)) || bytes.Contains(sent.Bytes(), []byte("reset")) {
			t.Errorf("%v: %q", err, sent)
		}
		if say(t, from, "10.0.0.1:7946", sent.Bytes()); len(taken) > 0 {
			t.Error("a replayed connection is served")
		}
		a.Close()
		command := make([]byte, 5)
		if _, err := io.ReadFull(served, command); err != nil || string(command) != "reset" {
			t.Errorf("after the node's end: %q, %v", command, err)
		}

		standby, err := Standby(a.config)
		if err != nil {
			t.Fatal(err)
		}
		defer standby.Close()
		visitor := w.visitor(Credentials{Secrets: []string{w.secret}})
		defer visitor.close()
		if _, _, err := visitor.dial(t.Context(), "10.0.0.1:7946", request{service: serviceMeet}); refusalOf(err) == "" {
			t.Errorf("a stopped node answered the meet service: %v", err)
		}
		if _, _, err := visitor.dial(t.Context(), "10.0.0.1:7946", request{service: serviceCommands}); err != nil {
			t.Fatal(err)
		}
		(<-taken).Close()
	})
}

// untilClosed serves a connection until the peer closes it. Closing the pipe earlier would fail the
// SetDeadline call that ends the handshake.
func untilClosed(_ Peer, conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }
