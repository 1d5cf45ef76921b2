package server

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/config"
)

// testCA signs certificates in tests.
type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// newTestCA creates a self-signed CA.
func newTestCA(t *testing.T) *testCA {
	t.Helper()
	a := &testCA{key: newKey(t)}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, a.key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	if a.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	return a
}

// newKey generates a private key.
func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// issue writes a certificate for name and 127.0.0.1, and its key, to the given paths.
func (a *testCA) issue(t *testing.T, name, certPath, keyPath string) {
	t.Helper()
	key := newKey(t)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	writePEM(t, certPath, "CERTIFICATE", der)
	writePEM(t, keyPath, "EC PRIVATE KEY", keyDER)
}

// pool returns a pool that trusts the CA.
func (a *testCA) pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	return pool
}

// writePEM writes one PEM block.
func writePEM(t *testing.T, path, kind string, der []byte) {
	t.Helper()
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
}

// tlsFiles writes a CA, a server certificate and a client certificate.
func tlsFiles(t *testing.T) (a *testCA, c *config.Config, client tls.Certificate) {
	t.Helper()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	a = newTestCA(t)
	a.issue(t, "server", file("cert.pem"), file("key.pem"))
	a.issue(t, "client", file("client.pem"), file("client-key.pem"))
	writePEM(t, file("ca.pem"), "CERTIFICATE", a.cert.Raw)
	client, err := tls.LoadX509KeyPair(file("client.pem"), file("client-key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	return a, &config.Config{AMQPSListen: []string{":0"}, TLS: config.TLSSettings{Cert: file("cert.pem"), Key: file("key.pem"), CA: file("ca.pem")}}, client
}

// shake performs a TLS handshake with an AMQP server that uses certs.
func shake(t *testing.T, certs *certificates, client *tls.Config) (name string, err error) {
	t.Helper()
	return shakeWith(t, certs.listenerConfig(), client)
}

// shakeWith performs a TLS handshake and returns the name on the server's certificate. It then reads a
// byte, because TLS 1.3 reports a rejected client certificate only after the handshake.
func shakeWith(t *testing.T, with, client *tls.Config) (name string, err error) {
	t.Helper()
	near, far := net.Pipe()
	served := make(chan struct{})
	go func() {
		defer close(served)
		defer far.Close()
		server := tls.Server(far, with)
		if server.Handshake() == nil {
			server.Write([]byte{1})
		}
	}()
	defer func() { near.Close(); <-served }()
	conn := tls.Client(near, client)
	if err := conn.Handshake(); err != nil {
		return "", err
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		return "", err
	}
	return conn.ConnectionState().PeerCertificates[0].Subject.CommonName, nil
}

func TestCertificates_ClientVersionsAndPeers(t *testing.T) {
	a, c, client := tlsFiles(t)
	stranger := newTestCA(t)
	strangerDir := t.TempDir()
	stranger.issue(t, "stranger", filepath.Join(strangerDir, "c"), filepath.Join(strangerDir, "k"))
	foreign, err := tls.LoadX509KeyPair(filepath.Join(strangerDir, "c"), filepath.Join(strangerDir, "k"))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name   string
		verify bool
		client *tls.Config
		ok     bool
	}{
		{"no client certificate", false, &tls.Config{}, true},
		{"client certificate not asked for", false, &tls.Config{Certificates: []tls.Certificate{client}}, true},
		{"TLS 1.2", false, &tls.Config{MaxVersion: tls.VersionTLS12}, true},
		{"TLS 1.1", false, &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}, false},
		{"verify, right certificate", true, &tls.Config{Certificates: []tls.Certificate{client}}, true},
		{"verify, no certificate", true, &tls.Config{}, false},
		{"verify, a stranger's certificate", true, &tls.Config{Certificates: []tls.Certificate{foreign}}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			c.TLSVerifyPeer = test.verify
			certs, err := loadCertificates(c)
			if err != nil {
				t.Fatal(err)
			}
			test.client.RootCAs, test.client.ServerName = a.pool(), "127.0.0.1"
			if name, err := shake(t, certs, test.client); (err == nil) != test.ok || test.ok && name != "server" {
				t.Errorf("certificate of %q, error %v; want success %v", name, err, test.ok)
			}
		})
	}
}

// tickets counts the session tickets that a client received.
type tickets int

func (*tickets) Get(string) (*tls.ClientSessionState, bool)    { return nil, false }
func (n *tickets) Put(_ string, state *tls.ClientSessionState) { *n += 1 }

// The server sends nothing between the TLS handshake and AMQP.
func TestCertificates_NoSessionTickets(t *testing.T) {
	a, c, _ := tlsFiles(t)
	certs, err := loadCertificates(c)
	if err != nil {
		t.Fatal(err)
	}
	for _, most := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		var got tickets
		if _, err := shake(t, certs, &tls.Config{RootCAs: a.pool(), ServerName: "127.0.0.1", MaxVersion: most, ClientSessionCache: &got}); err != nil || got != 0 {
			t.Errorf("version %x: %d tickets, %v", most, got, err)
		}
	}
}

func TestCertificates_Reload(t *testing.T) {
	a, c, _ := tlsFiles(t)
	certs, err := loadCertificates(c)
	if err != nil {
		t.Fatal(err)
	}
	client := &tls.Config{RootCAs: a.pool(), ServerName: "127.0.0.1"}
	a.issue(t, "renewed", c.TLS.Cert, c.TLS.Key)
	if name, err := shake(t, certs, client); name != "server" {
		t.Errorf("before the reload: %q, %v", name, err)
	}
	if err := certs.load(c); err != nil {
		t.Fatal(err)
	}
	if name, err := shake(t, certs, client); name != "renewed" {
		t.Errorf("after the reload: %q, %v", name, err)
	}
	if err := os.WriteFile(c.TLS.Cert, []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := certs.load(c); err == nil {
		t.Error("a torn certificate was taken")
	}
	if name, err := shake(t, certs, client); name != "renewed" {
		t.Errorf("after a failed reload: %q, %v", name, err)
	}
}

func TestLoadCertificates_WithByteOrderMarks(t *testing.T) {
	_, c, _ := tlsFiles(t)
	c.TLS.CA = c.TLS.Cert
	for _, path := range []string{c.TLS.Cert, c.TLS.Key} {
		text, err := os.ReadFile(path)
		if err = errors.Join(err, os.WriteFile(path, append([]byte("\xef\xbb\xbf"), text...), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := loadCertificates(c); err != nil {
		t.Error(err)
	}
}

func TestLoadCertificates_Refusals(t *testing.T) {
	_, good, _ := tlsFiles(t)
	_, other, _ := tlsFiles(t)
	dir := t.TempDir()
	empty, locked := filepath.Join(dir, "empty.pem"), filepath.Join(dir, "locked.pem")
	if err := errors.Join(os.WriteFile(empty, nil, 0o600), os.WriteFile(locked, []byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ cert, key, ca, want string }{
		{"/nowhere", good.TLS.Key, "", "tls-cert: cannot read /nowhere: no such file or directory"},
		{good.TLS.Cert, "/nowhere", "", "tls-key: cannot read /nowhere: no such file or directory"},
		{good.TLS.Cert, good.TLS.Key, "/nowhere", "tls-ca: cannot read /nowhere: no such file or directory"},
		{good.TLS.Cert, other.TLS.Key, "", "are not a certificate and its key: tls: private key does not match public key"},
		{good.TLS.Cert, empty, "", "are not a certificate and its key"},
		{good.TLS.Cert, locked, "", "locked.pem has a password"},
		{good.TLS.Cert, good.TLS.Key, empty, "holds no certificate in PEM form"},
	} {
		_, err := loadCertificates(&config.Config{AMQPSListen: good.AMQPSListen, TLS: config.TLSSettings{Cert: test.cert, Key: test.key, CA: test.ca}})
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v; want ... %s ...", err, test.want)
		}
	}
	if certs, err := loadCertificates(&config.Config{}); certs != nil || err != nil {
		t.Errorf("without a TLS listener: %v, %v; want nothing", certs, err)
	}
}

// A client logs in with its certificate as the user that ssl-cert-login-from selects.
func TestServe_LoginByCertificate(t *testing.T) {
	a, files, client := tlsFiles(t)
	definitions := filepath.Join(t.TempDir(), "users.json")
	for _, test := range []struct {
		args []string
		user string // "" means rejected
	}{
		{nil, "client"},
		{[]string{"--ssl-cert-login-from", "distinguished_name"}, "CN=client"},
		{[]string{"--ssl-cert-login-from", "subject_alternative_name", "--ssl-cert-login-san-type", "ip"}, "127.0.0.1"},
		{[]string{"--ssl-cert-login-from", "subject_alternative_name"}, ""},
	} {
		only := fmt.Sprintf(`{"vhosts":[{"name":"/"}],"users":[{"name":%q}],"permissions":[{"vhost":"/","user":%[1]q,"configure":"","write":"","read":""}]}`,
			cmp.Or(test.user, "client"))
		if err := os.WriteFile(definitions, []byte(only), 0o600); err != nil {
			t.Fatal(err)
		}
		s := startServing(t, openBroker, append(test.args, "--amqps-listen", "127.0.0.1:0", "--definitions", definitions,
			"--tls-cert", files.TLS.Cert, "--tls-key", files.TLS.Key, "--tls-ca", files.TLS.CA)...)
		match := regexp.MustCompile(` amqps=(\S+) http=(\S+)`).FindStringSubmatch(s.ready)
		if match == nil {
			t.Fatalf("the ready line is %q: %v", s.ready, <-s.result)
		}
		c, err := amqp.DialConfig("amqps://"+match[1], amqp.Config{
			SASL:            []amqp.Authentication{&amqp.ExternalAuth{}},
			TLSClientConfig: &tls.Config{RootCAs: a.pool(), Certificates: []tls.Certificate{client}},
		})
		switch {
		case test.user == "":
			if refused := (*amqp.Error)(nil); !errors.As(err, &refused) || refused.Code != amqp.AccessRefused {
				t.Errorf("%q: a certificate without such a name: %v", test.args, err)
			}
		case err != nil:
			t.Errorf("%q: %v", test.args, err)
		default:
			c.Close()
		}
		s.signals <- syscall.SIGTERM
		if err := <-s.result; err != nil {
			t.Error(err)
		}
	}
}

// With only EXTERNAL, AMQP rejects all passwords, while the management API still accepts them.
func TestServe_ExternalAlone(t *testing.T) {
	a, files, client := tlsFiles(t)
	definitions := filepath.Join(t.TempDir(), "users.json")
	const users = `{"vhosts":[{"name":"/"}],"users":[{"name":"client","password":"secret","tags":"administrator"}],
		"permissions":[{"vhost":"/","user":"client","configure":"","write":"","read":""}]}`
	if err := os.WriteFile(definitions, []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	s := startServing(t, openBroker, "--amqps-listen", "127.0.0.1:0", "--definitions", definitions, "--auth-mechanisms", "EXTERNAL",
		"--tls-cert", files.TLS.Cert, "--tls-key", files.TLS.Key, "--tls-ca", files.TLS.CA)
	match := regexp.MustCompile(` amqp=(\S+) amqps=(\S+) http=(\S+)`).FindStringSubmatch(s.ready)
	if match == nil {
		t.Fatalf("the ready line is %q: %v", s.ready, <-s.result)
	}
	password := []amqp.Authentication{&amqp.PlainAuth{Username: "client", Password: "secret"}}
	secure := &tls.Config{RootCAs: a.pool(), Certificates: []tls.Certificate{client}}
	for _, test := range []struct {
		url  string
		sasl []amqp.Authentication
		ok   bool
	}{
		{"amqp://" + match[1], password, false},
		{"amqps://" + match[2], password, false},
		{"amqps://" + match[2], []amqp.Authentication{&amqp.ExternalAuth{}}, true},
	} {
		c, err := amqp.DialConfig(test.url, amqp.Config{SASL: test.sasl, TLSClientConfig: secure})
		if err == nil {
			c.Close()
		}
		if test.ok != (err == nil) || !test.ok && !errors.Is(err, amqp.ErrSASL) {
			t.Errorf("%s with %s: %v", test.url, test.sasl[0].Mechanism(), err)
		}
	}
	got, err := http.Get("http://client:secret@" + match[3] + "/api/overview")
	if err != nil || got.StatusCode != http.StatusOK {
		t.Errorf("the management API with a password: %v, %v", got, err)
	} else {
		got.Body.Close()
	}
	s.signals <- syscall.SIGTERM
	if err := <-s.result; err != nil {
		t.Error(err)
	}
}

// The management API presents its own certificate, and requires a client certificate if configured to.
func TestCertificates_OfTheManagement(t *testing.T) {
	a, c, client := tlsFiles(t)
	c.HTTPSListen = []string{":0"}
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	a.issue(t, "console", cert, key)
	for _, test := range []struct {
		cert, key, ca string
		client        []tls.Certificate
		name          string // "" means rejected
	}{
		{"", "", "", nil, "server"},
		{cert, key, "", nil, "console"},
		{cert, key, c.TLS.CA, nil, ""},
		{"", "", c.TLS.CA, []tls.Certificate{client}, "server"},
	} {
		c.WebTLS.Cert, c.WebTLS.Key, c.WebTLS.CA = test.cert, test.key, test.ca
		certs, err := loadCertificates(c)
		if err != nil {
			t.Fatal(err)
		}
		asked := &tls.Config{RootCAs: a.pool(), ServerName: "127.0.0.1", Certificates: test.client}
		if name, err := shakeWith(t, certs.webConfig(), asked); name != test.name {
			t.Errorf("%+v: a certificate of %q, %v", test, name, err)
		}
		if name, err := shake(t, certs, asked); name != "server" {
			t.Errorf("%+v: for AMQP a certificate of %q, %v", test, name, err)
		}
		if file, _ := certs.webExpiry()(); file != cmp.Or(test.cert, c.TLS.Cert) {
			t.Errorf("%+v: the file is %s", test, file)
		}
	}
	c.WebTLS.CA, c.WebTLS.Cert = "/nowhere", "/nowhere"
	if _, err := loadCertificates(c); err == nil || !strings.Contains(err.Error(), "http-tls-cert: cannot read /nowhere") {
		t.Errorf("got %v", err)
	}
}
