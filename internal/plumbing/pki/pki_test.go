package pki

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
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/youmark/pkcs8"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// identity is a certificate with its key.
type identity struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

// issue returns a certificate that has only a common name, and may sign others. It is a root if by is nil.
func issue(name string, by *identity) *identity {
	c := &identity{key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), Certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
	}}
	by = cmp.Or(by, c)
	c.Certificate = must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, c.Certificate, by.Certificate, c.key.Public(), by.key))))
	return c
}

func write(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	return must(path, os.WriteFile(path, content, 0o600))
}

func bundle(t *testing.T, all ...*identity) string {
	var text []byte
	for _, c := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return write(t, text)
}

// options names the certificate alone, its key with a password, and the CAs.
func (c *identity) options(t *testing.T, cas ...*identity) Options {
	key := pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: must(pkcs8.MarshalPrivateKey(c.key, []byte("secret"), nil))})
	return Options{Cert: bundle(t, c), Key: write(t, key), Password: "secret", CA: bundle(t, cas...)}
}

// revokes returns a file with a revocation list in DER.
func (c *identity) revokes(t *testing.T, all ...*identity) string {
	list := &x509.RevocationList{Number: big.NewInt(1), NextUpdate: time.Now().Add(time.Hour)}
	for _, one := range all {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: one.SerialNumber, RevocationTime: time.Now()})
	}
	return write(t, must(x509.CreateRevocationList(rand.Reader, list, c.Certificate, c.key)))
}

// handshake returns the errors of both ends.
func handshake(server *Material, client *tls.Config) error {
	config := server.Server()
	config.ClientAuth = tls.RequireAndVerifyClientCert
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	near, far := must(net.Dial("tcp", l.Addr().String())), must(l.Accept())
	defer near.Close()
	defer far.Close()
	served := make(chan error)
	go func() { served <- tls.Server(far, config).Handshake() }()
	err := tls.Client(near, client).Handshake()
	return errors.Join(err, <-served)
}

// A server, a client and a node judge a peer of an issuing CA alike.
func TestChains(t *testing.T) {
	root := issue("root", nil)
	issuing := issue("issuing", root)
	own, peer := issue("host", root), must(Load(issue("host", issuing).options(t, issuing, root)))
	both := []*identity{issuing, root}
	for name, c := range map[string]struct {
		cas   []*identity
		depth int
		lists []string
		want  string
	}{
		"only the root":       {[]*identity{root}, 1, nil, "<nil>"},
		"only the issuing CA": {[]*identity{issuing}, 0, nil, "<nil>"},
		"a false root":        {[]*identity{issue("root", nil)}, 1, nil, "unknown authority"},
		"too deep":            {both, 0, nil, "more intermediate"},
		"nothing revoked":     {both, 1, []string{issuing.revokes(t), root.revokes(t)}, "<nil>"},
		"issuing CA revoked":  {both, 1, []string{issuing.revokes(t), root.revokes(t, issuing)}, "is revoked"},
		"no list of the root": {both, 1, []string{issuing.revokes(t)}, "no current revocation list"},
	} {
		o := own.options(t, c.cas...)
		o.Depth, o.CRL = &c.depth, c.lists
		if c.lists != nil {
			o.CRLCheck = CRLChain
		}
		m := must(Load(o))
		for role, err := range map[string]error{
			"server": handshake(m, peer.Client("host")), "client": handshake(peer, m.Client("host")), "node": m.VerifyNode(peer.Chain),
		} {
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s, as a %s: %v, want %s", name, role, err, c.want)
			}
		}
	}
	if handshake(peer, peer.Client("other")) == nil {
		t.Error("a server with another name is accepted")
	}
}

func TestSource_FollowsARenewal(t *testing.T) {
	before, after := issue("host", nil), issue("host", nil)
	o, renewed := before.options(t, before), after.options(t, after)
	oldServer, newServer := must(Load(o)), must(Load(renewed))
	s := must(Open(o, slog.New(slog.DiscardHandler)))
	for _, step := range []struct {
		from, to string
		works    *Material
	}{{renewed.Cert, o.Cert, oldServer}, {renewed.CA, o.CA, oldServer}, {renewed.Key, o.Key, newServer}} {
		if err := errors.Join(os.Rename(step.from, step.to), handshake(step.works, s.Client("host"))); err != nil {
			t.Errorf("after %s: %v", step.to, err)
		}
	}
	if handshake(oldServer, s.Client("host")) == nil {
		t.Error("the old CA is still trusted")
	}
}
