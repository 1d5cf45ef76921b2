package nodeclient

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
)

// TransportFor returns the transport for the URL of a management API. As an AMQP URL does, an https URL can name files in
// the parameters cacertfile, certfile and keyfile. Without cacertfile, the system's authorities are trusted.
func TransportFor(address *url.URL) (http.RoundTripper, error) {
	files := address.Query()
	if len(files) == 0 {
		return http.DefaultTransport, nil
	}
	if address.Scheme != "https" {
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
	return &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config}, nil
}
