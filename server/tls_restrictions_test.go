package server

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/youmark/pkcs8"

	"amqpd/internal/plumbing/pki"
)

// intermediate returns an intermediate CA signed by a.
func (a *testCA) intermediate(t *testing.T) *testCA {
	t.Helper()
	next := &testCA{key: newKey(t)}
	template := *a.cert
	template.SerialNumber, template.RawSubject, template.Subject = big.NewInt(2), nil, pkix.Name{CommonName: "intermediate"}
	template.PublicKey, template.SubjectKeyId = nil, nil
	der, err := x509.CreateCertificate(rand.Reader, &template, a.cert, next.key.Public(), a.key)
	if err == nil {
		next.cert, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// client returns a certificate signed by a, followed by a's own.
func (a *testCA) client(t *testing.T) tls.Certificate {
	t.Helper()
	cert, key := filepath.Join(t.TempDir(), "c"), filepath.Join(t.TempDir(), "k")
	a.issue(t, "client", cert, key)
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	pair.Certificate = append(pair.Certificate, a.cert.Raw)
	return pair
}

// revoke replaces a file with a version 1 revocation list, as openssl ca writes it, that is valid for
// the given time.
func (a *testCA) revoke(t *testing.T, path string, lasts time.Duration, certificates ...*x509.Certificate) {
	t.Helper()
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	list := pkix.TBSCertificateList{ //nolint:staticcheck // the newer type cannot be of version 1
		Signature: algorithm, Issuer: a.cert.Subject.ToRDNSequence(), ThisUpdate: time.Now().Add(-2 * time.Hour).UTC(), NextUpdate: time.Now().Add(lasts).UTC(),
	}
	for _, c := range certificates {
		list.RevokedCertificates = append(list.RevokedCertificates, pkix.RevokedCertificate{SerialNumber: c.SerialNumber, RevocationTime: list.ThisUpdate})
	}
	signed, _ := asn1.Marshal(list)
	digest := sha256.Sum256(signed)
	signature, _ := a.key.Sign(rand.Reader, digest[:], nil)
	der, err := asn1.Marshal(pkix.CertificateList{
		TBSCertList: list, SignatureAlgorithm: algorithm, SignatureValue: asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)},
	})
	if err != nil {
		t.Fatal(err)
	}
	writePEM(t, path+".new", "X509 CRL", der)
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

// admits reports whether a client completes the handshake. It uses sockets, because over a pipe a
// server would block while rejecting a client that is still writing.
func admits(t *testing.T, server *tls.Config, a *testCA, client *tls.Config) bool {
	t.Helper()
	l, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	verdict := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			defer conn.Close()
			err = conn.(*tls.Conn).Handshake()
		}
		verdict <- err
	}()
	client.RootCAs = a.pool()
	if conn, err := tls.Dial("tcp", l.Addr().String(), client); err == nil {
		defer conn.Close()
	}
	return <-verdict == nil
}

func showing(c tls.Certificate) *tls.Config { return &tls.Config{Certificates: []tls.Certificate{c}} }

func TestTLS_VersionsCiphersAndDepthHoldOnEveryListener(t *testing.T) {
	a, files, near := tlsFiles(t)
	far := a.intermediate(t).client(t)
	only12 := func(suites ...uint16) *tls.Config {
		return &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: suites}
	}
	only13 := func() *tls.Config { return &tls.Config{MinVersion: tls.VersionTLS13} }
	for group, server := range map[string]func(*certificates) *tls.Config{
		"ssl_options": (*certificates).listenerConfig, "management.ssl": (*certificates).webConfig, "prometheus.ssl": (*certificates).metricsConfig,
	} {
		for _, test := range []struct {
			options []string
			in, out *tls.Config
		}{
			{[]string{"versions.1 = tlsv1.3"}, only13(), only12()},
			{[]string{"versions.1 = tlsv1.2", "versions.2 = tlsv1.1"}, only12(), only13()},
			{[]string{"ciphers.1 = ECDHE-ECDSA-AES256-GCM-SHA384"}, &tls.Config{}, only12(tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)},
			{[]string{"ciphers.1 = ECDHE-ECDSA-CHACHA20-POLY1305", "ciphers.2 = TLS_AES_256_GCM_SHA384"}, only12(), only13()},
			{[]string{"verify = verify_peer", "depth = 0"}, showing(near), showing(far)},
			{[]string{"verify = verify_peer", "depth = 1"}, showing(far), &tls.Config{}},
		} {
			lines := append([]string{"", "certfile = " + files.TLS.Cert, "keyfile = " + files.TLS.Key, "cacertfile = " + files.TLS.CA}, test.options...)
			conf := strings.Join(lines, "\n"+group+".")
			if group == "ssl_options" {
				conf += "\nlisteners.ssl.default = 0"
			}
			c, err := load(t, "r.conf", conf)
			if err != nil {
				t.Fatal(err)
			}
			certs, err := loadCertificates(c)
			if err != nil {
				t.Fatal(err)
			}
			if in, out := admits(t, server(certs), a, test.in), admits(t, server(certs), a, test.out); !in || out {
				t.Errorf("%s %v: the right client gets in: %t, the wrong one: %t", group, test.options, in, out)
			}
		}
	}
}

func TestTLS_Revocation(t *testing.T) {
	a, c, good := tlsFiles(t)
	middle := a.intermediate(t)
	gone, far := a.client(t), middle.client(t)
	lists := t.TempDir()
	c.TLSVerifyPeer, c.TLS.CRL = true, []string{lists}
	servers := map[pki.CRLCheck]*tls.Config{}
	c.TLS.Revocation = pki.CRLPeer
	if _, err := loadCertificates(c); err == nil {
		t.Error("a node starts without any list")
	}
	root := filepath.Join(lists, "root.r0")
	a.revoke(t, root, time.Hour)
	for _, c.TLS.Revocation = range []pki.CRLCheck{pki.CRLPeer, pki.CRLChain, pki.CRLBestEffort} {
		certs, err := loadCertificates(c)
		if err != nil {
			t.Fatal(err)
		}
		servers[c.TLS.Revocation] = certs.listenerConfig()
	}
	expect := func(what string, client tls.Certificate, peer, chain, bestEffort bool) {
		t.Helper()
		for mode, want := range map[pki.CRLCheck]bool{pki.CRLPeer: peer, pki.CRLChain: chain, pki.CRLBestEffort: bestEffort} {
			if got := admits(t, servers[mode], a, showing(client)); got != want {
				t.Errorf("%s, mode %d: gets in: %t", what, mode, got)
			}
		}
	}
	expect("not revoked yet", gone, true, true, true)
	expect("its issuer has no list", far, false, false, true)
	a.revoke(t, root, time.Hour, gone.Leaf, middle.cert)
	middle.revoke(t, filepath.Join(lists, "middle.r0"), time.Hour)
	expect("revoked while the node runs", gone, false, false, false)
	expect("another one is revoked", good, true, true, true)
	expect("its issuer is revoked", far, true, false, false)
	if err := os.WriteFile(root, []byte("-----BEGIN X509"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect("the list is half written", gone, false, false, false)
	expect("the list is half written", good, true, true, true)
	a.revoke(t, root, -time.Hour)
	expect("the list has expired", good, false, false, true)
	newTestCA(t).revoke(t, root, time.Hour)
	expect("a stranger has signed the list", good, false, false, true)
}

func TestTLS_KeysWithAPassword(t *testing.T) {
	_, c, _ := tlsFiles(t)
	pair, err := tls.LoadX509KeyPair(c.TLS.Cert, c.TLS.Key)
	if err != nil {
		t.Fatal(err)
	}
	plain, _ := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	legacy, _ := x509.EncryptPEMBlock(rand.Reader, "PRIVATE KEY", plain, []byte("s3cret"), x509.PEMCipherAES256) //nolint:staticcheck // the old format is the test
	modern, _ := pkcs8.MarshalPrivateKey(pair.PrivateKey, []byte("s3cret"), nil)
	for _, block := range []*pem.Block{legacy, {Type: "ENCRYPTED PRIVATE KEY", Bytes: modern}} {
		if err := os.WriteFile(c.TLS.Key, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
		for password, want := range map[string]string{"s3cret": "", "": "set tls-key-password", "other": c.TLS.Key} {
			c.TLS.Password = password
			if _, err := loadCertificates(c); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s with the password %q: %v", block.Type, password, err)
			}
		}
	}
}
