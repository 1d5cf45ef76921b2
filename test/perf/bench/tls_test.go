package bench

import (
	"fmt"
	"testing"

	"amqpd/test/internal/certs"
)

// tlsLoad is the scenario 1k with TLS.
func tlsLoad() load {
	l := scenario("1k")
	l.Name, l.About, l.tls = "1k, TLS", "the same with TLS", true
	return l
}

// tlsListener is where a node serves TLS, with the file of its certificate and key.
type tlsListener struct{ address, cert string }

// newTLSListener writes a self-signed certificate for a port on 127.0.0.1.
func newTLSListener(t *testing.T, port int) tlsListener {
	return tlsListener{fmt.Sprint("127.0.0.1:", port), certs.Loopback(t).File}
}

func (l tlsListener) url() string { return "amqps://" + l.address + "/?cacertfile=" + l.cert }

func (l tlsListener) flags() []string {
	return []string{"--amqps-listen", l.address, "--tls-cert", l.cert, "--tls-key", l.cert}
}

// conf returns the lines for rabbitmq.conf.
func (l tlsListener) conf() string {
	return fmt.Sprintf("listeners.ssl.1 = %s\nssl_options.certfile = %s\nssl_options.keyfile = %s\nssl_options.verify = verify_none\n", l.address, l.cert, l.cert)
}
