package nodeclient

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"
)

// transportFor returns a new transport for the URL of a management API.
//
// The transport speaks only HTTP/1.1, in which a request that times out closes its connection. HTTP/2 would keep the
// connection, and if a firewall has forgotten that connection, all later requests would time out too. Also, a node that leaves
// its cluster can answer after its HTTP server has stopped only if the request has the connection to itself.
func transportFor(address *url.URL) (*http.Transport, error) {
	config, err := tlsConfig(address)
	if err != nil {
		return nil, err
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout:     90 * time.Second,
		Protocols:           protocols,
	}, nil
}

// tlsConfig returns the TLS settings of a URL. As an AMQP URL does, an https URL can name files in the parameters
// cacertfile, certfile and keyfile. Without cacertfile, the system's authorities are trusted.
func tlsConfig(address *url.URL) (*tls.Config, error) {
	files := address.Query()
	if len(files) > 0 && address.Scheme != "https" {
		return nil, errors.New("only an https URL takes parameters")
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	for name := range files {
		if name != "cacertfile" && name != "certfile" && name != "keyfile" {
			return nil, fmt.Errorf("the URL has the unknown parameter %q; the parameters are cacertfile, certfile and keyfile", name)
		}
	}
	if files.Has("cacertfile") {
		text, err := os.ReadFile(files.Get("cacertfile"))
		if err != nil {
			return nil, fmt.Errorf("cacertfile: %v", err) //nolint:errorlint // Find takes a file that is missing for a node that is not there
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("cacertfile: %s has no certificate in the format PEM", files.Get("cacertfile"))
		}
	}
	if files.Has("certfile") || files.Has("keyfile") {
		pair, err := tls.LoadX509KeyPair(files.Get("certfile"), files.Get("keyfile"))
		if err != nil {
			return nil, fmt.Errorf("certfile and keyfile: %v", err) //nolint:errorlint // as above
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
