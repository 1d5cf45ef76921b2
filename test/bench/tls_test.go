package bench

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

// tlsLoad is the scenario 1k with TLS.
func tlsLoad() load {
	l := scenario("1k")
	l.Name, l.About, l.tls = "1k, TLS", "the same with TLS", true
	return l
}

// tlsListener is where a node serves TLS, with the files of its certificate and key.
type tlsListener struct{ address, cert, key string }

// newTLSListener writes a self-signed certificate for a port on 127.0.0.1.
func newTLSListener(t *testing.T, port int) tlsListener {
	s := httptest.NewTLSServer(nil) // for its certificate
	s.Close()
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	write := func(kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), "tls.pem")
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	return tlsListener{fmt.Sprint("127.0.0.1:", port), write("CERTIFICATE", s.Certificate().Raw), write("PRIVATE KEY", key)}
}

func (l tlsListener) url() string { return "amqps://" + l.address + "/?cacertfile=" + l.cert }

func (l tlsListener) flags() []string {
	return []string{"--amqps-listen", l.address, "--tls-cert", l.cert, "--tls-key", l.key}
}

// conf returns the lines for rabbitmq.conf.
func (l tlsListener) conf() string {
	return fmt.Sprintf("listeners.ssl.1 = %s\nssl_options.certfile = %s\nssl_options.keyfile = %s\nssl_options.verify = verify_none\n", l.address, l.cert, l.key)
}
