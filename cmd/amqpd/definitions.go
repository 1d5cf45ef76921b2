package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"amqpd/internal/pki"
	"amqpd/rabbitmq"
)

// Limits on fetching definitions over HTTPS.
const (
	definitionsTimeout = 2 * time.Minute
	maxDefinitions     = 512 << 20 // bytes, as for an upload
	maxRedirects       = 10
)

// definitionsKeys are the keys that tell RabbitMQ where its definitions are.
const definitionsKeys = "load_definitions definitions.local.path management.load_definitions definitions.https.url definitions.import_backend"

// definitionsOf returns the URL if RabbitMQ's backend is https, and otherwise the path. For any other
// backend it returns a value that definitionsSource rejects.
func definitionsOf(found []rabbitmq.Entry) (string, bool) {
	switch backend := strings.TrimPrefix(valueOf(found, ".import_backend"), "rabbit_definitions_import_"); backend {
	case "https", "http":
		if address := valueOf(found, ".https.url"); isURL(address) {
			return address, true
		}
		return "https://", true
	case "", "local_filesystem", "local":
		path := found[0].Key != "definitions.https.url" && found[0].Key != "definitions.import_backend"
		if !path && backend == "" {
			return found[0].Value, true
		}
		return found[0].Value, path
	default:
		return backend + "://", true
	}
}

// withoutGuest reports whether the first start creates no user. RabbitMQ creates none when its own
// keys name definitions, even if those contain no users, so amqpd must not create guest either. An
// explicitly configured user or password is still created.
func (c *config) withoutGuest() bool {
	from := c.sources["definitions"]
	return (strings.HasPrefix(from, "load_definitions in ") || strings.HasPrefix(from, "definitions.")) && c.definitions != "" &&
		c.sources["default-user"] == byDefault && c.sources["default-pass"] == byDefault
}

// isURL reports whether a source is a URL and not a path.
func isURL(source string) bool { return strings.Contains(source, "://") }

// definitionsSource accepts a path, an HTTPS URL or an empty value.
func definitionsSource(text string) (string, error) {
	if u, err := url.Parse(text); isURL(text) && (err != nil || u.Scheme != "https" || u.Host == "") {
		return "", errors.New("is neither a path nor an https:// URL; definitions hold password hashes, so they are not fetched in clear text")
	}
	return text, nil
}

// withoutSecrets hides the password and the query of a URL, which may hold a token.
func withoutSecrets(text string) string {
	u, err := url.Parse(text)
	if !isURL(text) || err != nil {
		return text
	}
	if u.RawQuery != "" {
		u.RawQuery = "xxxxx"
	}
	return u.Redacted()
}

// fetchDefinitions downloads the definitions if the setting is a URL, and returns nil otherwise. A
// failure aborts the start, because a first start without them would create the default user.
func fetchDefinitions(ctx context.Context, c *config) ([]byte, error) {
	if !isURL(c.definitions) {
		return nil, nil
	}
	o := c.definitionsTLS.options(definitionsTLS.prefix, definitionsTLS.prefix)
	o.Unverified = !c.definitionsVerify
	secured, err := pki.Load(o)
	if err != nil {
		return nil, asUsage(err)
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
	text, err := download(ctx, client, c.definitions)
	if err != nil {
		return nil, fmt.Errorf("%s: cannot fetch %s: %w", c.source("definitions"), withoutSecrets(c.definitions), err)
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
	return t.RoundTrip(r)
}
