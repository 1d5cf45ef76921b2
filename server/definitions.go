package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"amqpd/internal/config"
	"amqpd/internal/config/exitcode"
	"amqpd/internal/config/parse"
	"amqpd/internal/plumbing/pki"
)

// Limits on fetching definitions over HTTPS.
const (
	definitionsTimeout = 2 * time.Minute
	maxDefinitions     = 512 << 20 // bytes, as for an upload
	maxRedirects       = 10
)

// fetchDefinitions downloads the definitions if the setting is a URL, and returns nil otherwise. A
// failure aborts the start, because a first start without them would create the default user.
func fetchDefinitions(ctx context.Context, c *config.Config) ([]byte, error) {
	if !parse.IsURL(c.Definitions) {
		return nil, nil
	}
	o := c.DefinitionsTLS.Options(config.DefinitionsTLS.Prefix, config.DefinitionsTLS.Prefix)
	o.Unverified = !c.DefinitionsVerify
	secured, err := pki.Load(o)
	if err != nil {
		return nil, exitcode.AsUsage(err)
	}
	client := &http.Client{
		Timeout:   definitionsTimeout,
		Transport: singleUse{secured},
		CheckRedirect: func(r *http.Request, before []*http.Request) error {
			if r.URL.Scheme != "https" || len(before) > maxRedirects {
				return errors.New("the server redirects too often, or to an address without TLS")
			}
			return nil
		},
	}
	text, err := download(ctx, client, c.Definitions)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot fetch %s: %w", c.Source("definitions"), parse.WithoutSecrets(c.Definitions), err)
	}
	return text, nil
}

// download returns the body of a successful GET. Its errors do not repeat the URL.
func download(ctx context.Context, client *http.Client, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	answer, err := client.Do(request)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the server responded with %s", answer.Status)
	}
	return io.ReadAll(http.MaxBytesReader(nil, answer.Body, maxDefinitions))
}

// singleUse makes a connection for each request, with the TLS configuration for its host.
type singleUse struct{ tls *pki.Material }

// RoundTrip implements http.RoundTripper.
func (s singleUse) RoundTrip(r *http.Request) (*http.Response, error) {
	t := &http.Transport{TLSClientConfig: s.tls.Client(r.URL.Hostname()), Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if proxy, _ := t.Proxy(r); proxy != nil { // one that speaks TLS has its own name
		t.DialTLSContext = (&tls.Dialer{Config: s.tls.Client(proxy.Hostname())}).DialContext
	}
	defer t.CloseIdleConnections() // also ends a handshake that a cancelled request leaves behind
	return t.RoundTrip(r)
}
