package nodeclient

import (
	"context"
	"net/http"
	"net/url"
	"strings"
)

// Remote connects to a management API by URL, as the user in the URL.
func Remote(ctx context.Context, text string) (*Client, error) {
	n, err := ForURL(text)
	if err != nil {
		return nil, err
	}
	err = n.Do(ctx, http.MethodGet, "/api/overview?columns=node,rabbitmq_version,waits_for", nil, &n.Identity)
	if err != nil {
		n.Close()
	}
	return n, err
}

// ForURL returns a client of the management API at a URL. It does not connect yet.
func ForURL(text string) (*Client, error) {
	base, err := url.Parse(text)
	if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
		return nil, ErrBadURL
	}
	n := &Client{Base: base, TLSFiles: base.Query(), Identity: Identity{Running: true}}
	n.http.Transport, err = transportFor(base)
	if err != nil {
		return nil, err
	}
	// The node's API never redirects. net/http would follow a proxy's redirect without the login, and turn a POST into a GET.
	n.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	base.RawQuery, base.Path, base.RawPath = "", strings.TrimSuffix(base.Path, "/"), strings.TrimSuffix(base.RawPath, "/")
	return n, nil
}
