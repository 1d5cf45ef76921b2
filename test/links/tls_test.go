package links

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestShovel_TLS(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	check(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"far.test"}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(nil, template, template, public, private)
	check(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	check(t, err)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file := filepath.Join(t.TempDir(), "both.pem")
	check(t, os.WriteFile(file, both, 0o600))
	pair, err := tls.X509KeyPair(both, both)
	check(t, err)

	s := startSite(t)
	w := newWire(t, s.Addr, &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert})
	uri, own := "amqps://"+w.listener.Addr().String()+"?", "&certfile="+file+"&keyfile="+file
	for name, c := range map[string]struct{ query, reason string }{
		"named":      {"server_name_indication=far.test&cacertfile=" + file + own, ""},
		"chain":      {"server_name_indication=disable&cacertfile=" + file + own, ""},
		"unverified": {"verify=verify_none" + own, ""},
		"wrong-name": {"cacertfile=" + file + own, "x509"},
		"unknown-ca": {"server_name_indication=disable" + own, "x509"},
		"anonymous":  {"verify=verify_none", "cannot connect"},
		"no-file":    {"cacertfile=" + file + ".missing", "cacertfile"},
	} {
		s.shovel(name, object{"dest-uri": uri + c.query, "reconnect-delay": 0})
		if c.reason != "" {
			s.awaitReason(name, c.reason)
			continue
		}
		s.awaitRunning(name)
		s.send("", name+".in", 0, 10)
		s.expect(name+".out", 0, 10)
	}
}
