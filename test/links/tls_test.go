package links

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"amqpd/test/internal/must"
)

// identity is a certificate with its key.
type identity struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// issue returns a certificate that ca has signed, or a CA if that is nil.
func issue(t *testing.T, ca *identity, commonName string, names ...string) *identity {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.OK(t, err)
	id := &identity{&x509.Certificate{
		Subject: pkix.Name{CommonName: commonName}, DNSNames: names, IsCA: ca == nil, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}, key}
	if ca == nil {
		ca = id
	}
	der, err := x509.CreateCertificate(rand.Reader, id.cert, ca.cert, key.Public(), ca.key)
	must.OK(t, err)
	id.cert, err = x509.ParseCertificate(der)
	must.OK(t, err)
	return id
}

// write returns the path of a PEM file with the certificate and the key.
func (id *identity) write(t *testing.T) string {
	key, err := x509.MarshalPKCS8PrivateKey(id.key)
	must.OK(t, err)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: id.cert.Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file := filepath.Join(t.TempDir(), "both.pem")
	must.OK(t, os.WriteFile(file, both, 0o600))
	return file
}

func TestShovel_TLS(t *testing.T) {
	t.Parallel()
	s, ca := startSite(t), issue(t, nil, "ca")
	serve := func(id *identity) string {
		pair := tls.Certificate{Certificate: [][]byte{id.cert.Raw}, PrivateKey: id.key}
		w := newWire(t, s.Addr, &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert})
		return "amqps://" + w.listener.Addr().String() + "?"
	}
	modern, old := serve(issue(t, ca, "common.test", "far.test")), serve(issue(t, ca, "common.test"))
	trust, own := "&cacertfile="+ca.write(t), "&certfile="+issue(t, ca, "guest").write(t)
	for name, c := range map[string]struct{ uri, reason string }{
		"named":        {modern + "server_name_indication=far.test" + trust + own, ""},
		"chain":        {modern + "server_name_indication=disable" + trust + own, ""},
		"unverified":   {modern + "verify=verify_none" + own, ""},
		"common-name":  {old + "server_name_indication=common.test" + trust + own, ""},
		"wrong-common": {old + "server_name_indication=far.test" + trust + own, "x509"},
		"has-names":    {modern + "server_name_indication=common.test" + trust + own, "x509"},
		"wrong-name":   {modern + trust + own, "x509"},
		"unknown-ca":   {modern + "server_name_indication=far.test" + own, "x509"},
		"other-ca":     {old + "server_name_indication=common.test&cacertfile=" + issue(t, nil, "ca").write(t) + own, "x509"},
		"anonymous":    {modern + "verify=verify_none", "cannot connect"},
		"no-file":      {modern + trust + ".missing", "cacertfile"},
	} {
		s.shovel(name, object{"dest-uri": c.uri, "reconnect-delay": 0})
		if c.reason != "" {
			s.awaitReason(name, c.reason)
			continue
		}
		s.awaitRunning(name)
		s.send("", name+".in", 0, 10)
		s.expect(name+".out", 0, 10)
	}
}
