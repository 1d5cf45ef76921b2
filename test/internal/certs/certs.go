// Package certs issues certificates for tests.
package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"amqpd/test/internal/must"
)

// Identity is a certificate with its key.
type Identity struct {
	tls.Certificate
	File string // has both, as PEM
}

// Issue returns a certificate that ca has signed or, if that is nil, a self-signed one that can sign others. Each of
// names is a DNS name or an IP address.
func Issue(t testing.TB, ca *Identity, commonName string, names ...string) *Identity {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.OK(t, err)
	return issue(t, key, ca, commonName, names...)
}

func issue(t testing.TB, key crypto.Signer, ca *Identity, commonName string, names ...string) *Identity {
	t.Helper()
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: commonName}, IsCA: ca == nil, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	signer := tls.Certificate{Leaf: template, PrivateKey: key}
	if ca != nil {
		signer = ca.Certificate
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.Leaf, key.Public(), signer.PrivateKey)
	must.OK(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	must.OK(t, err)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})...)
	pair, err := tls.X509KeyPair(both, both)
	must.OK(t, err)
	file := filepath.Join(t.TempDir(), "identity.pem")
	must.OK(t, os.WriteFile(file, both, 0o600))
	return &Identity{pair, file}
}

// Loopback returns a self-signed certificate for 127.0.0.1.
func Loopback(t testing.TB) *Identity { return Issue(t, nil, "loopback", "127.0.0.1") }

// LoopbackRSA is Loopback with a key of 2,048 bits, whose handshakes cost the server far more than the client.
func LoopbackRSA(t testing.TB) *Identity {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must.OK(t, err)
	return issue(t, key, nil, "loopback", "127.0.0.1")
}

// Config returns a configuration that presents the certificate, and trusts only that.
func (id *Identity) Config() *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(id.Leaf)
	return &tls.Config{Certificates: []tls.Certificate{id.Certificate}, RootCAs: roots}
}
