package cli_test

import "net/http/httputil"

// silentProxy passes requests on to an address. It adds no X-Forwarded-For, so guest can log in through it.
func silentProxy(address string) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", address }}
}
