package shovel

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/internal/plumbing/pki"
)

const (
	// maxAnswerBytes limits the headers of an answer, and also how much of its body is read in order to reuse the connection.
	maxAnswerBytes = 64 << 10
	// bodyTimeout limits the wait for that body.
	bodyTimeout = time.Second
	// idleTimeout is below the 5 s after which many servers close a connection, because a request that meets such a close fails.
	idleTimeout = 4 * time.Second
	// maxRetryAfter keeps a wrong Retry-After from stopping a shovel for days.
	maxRetryAfter = time.Hour
)

// answer is the result of one request.
type answer struct {
	status     int    // 0 if there was no answer
	cause      string // why there was none
	retryAfter time.Duration
}

// String has nothing that the endpoint has written, because an endpoint may echo the secrets of a request.
func (a answer) String() string {
	if a.status == 0 {
		return a.cause
	}
	return strings.TrimSpace(strconv.Itoa(a.status) + " " + http.StatusText(a.status))
}

func (a answer) succeeded() bool { return a.status >= 200 && a.status <= 299 }

// concernsAll reports whether the endpoint is down or overloaded, so that other messages would fare no better. The keys of a fair
// queue are customers, of whom each may have a quota of their own.
func (a answer) concernsAll(isFair bool) bool {
	switch a.status {
	case 0, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return a.status == http.StatusTooManyRequests && !isFair
}

// blamesMessage reports whether the answer is one that an endpoint gives to a message that it cannot process. The answers to a
// wrong URL, an expired token or an outage are not among them.
func (a answer) blamesMessage() bool {
	switch a.status {
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity, http.StatusRequestHeaderFieldsTooLarge, http.StatusInternalServerError:
		return true
	}
	return false
}

// transport returns the connections to the endpoint. caFile, unless empty, has CAs to trust beside those of the system.
//
// A transport follows no redirect, unlike an http.Client. This one has no proxy, since the allow list would then see only the
// proxy's address. With a dialer of its own it speaks only HTTP/1.1, so a request that hangs affects no other. It repeats a POST
// by itself only if none of it was written, because the requests have no Idempotency-Key.
func (e *endpoint) transport(allow AllowList, caFile string) *http.Transport {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, e.timeout) // the transport lets a dial outlive its request
		defer cancel()
		c, err := e.dial(ctx, allow, address)
		if err == nil && e.url.Scheme == "https" {
			c, err = e.secure(ctx, c, caFile)
		}
		if err != nil {
			return nil, connectError{err}
		}
		return c, nil
	}
	return &http.Transport{
		DialContext: dial, DialTLSContext: dial, DisableCompression: true, MaxResponseHeaderBytes: maxAnswerBytes,
		MaxConnsPerHost: e.concurrency, MaxIdleConnsPerHost: e.concurrency, IdleConnTimeout: idleTimeout,
	}
}

// connectError is why no connection was made. Unlike the transport's other errors, it quotes neither a request nor an answer.
type connectError struct{ error }

// dial checks each address just before the socket connects to it, so a name cannot resolve differently after the check.
func (e *endpoint) dial(ctx context.Context, allow AllowList, address string) (net.Conn, error) {
	var tried atomic.Bool
	d := net.Dialer{Control: func(_, resolved string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(resolved)
		if err == nil {
			err = allow.checkAddress(e.url.Hostname(), to)
		}
		if err == nil {
			tried.Store(true)
		}
		return err
	}}
	c, err := d.DialContext(ctx, "tcp", address)
	refusal, refused := errors.AsType[*notAllowedError](err)
	switch {
	case refused && tried.Load(): // the dialer reports only its first error
		return nil, fmt.Errorf("no allowed address of %s takes connections", address)
	case refused:
		return nil, refusal
	}
	return c, err
}

// secure makes the TLS handshake, or closes c. It reads caFile each time, so a renewed file needs no restart.
func (e *endpoint) secure(ctx context.Context, c net.Conn, caFile string) (net.Conn, error) {
	roots, err := trustedCAs(caFile)
	secured := tls.Client(c, &tls.Config{ServerName: e.url.Hostname(), RootCAs: roots})
	if err == nil {
		err = secured.HandshakeContext(ctx)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return secured, nil
}

// trustedCAs returns nil, which means the system's CAs, if there is no file.
func trustedCAs(caFile string) (*x509.CertPool, error) {
	if caFile == "" {
		return nil, nil
	}
	own, err := pki.Load(pki.Options{CA: caFile, Names: pki.ErlangNames("")})
	if err != nil {
		return nil, err
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		return own.Pool, nil
	}
	for _, ca := range own.CAs {
		pool.AddCert(ca)
	}
	return pool, nil
}

// post makes one request. The status decides, even if the body of the answer is cut off or has no end.
func (e *endpoint) post(ctx context.Context, transport http.RoundTripper, m *posting) answer {
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	request := http.Request{Method: http.MethodPost, URL: e.url, Header: e.header(m, time.Now()), ContentLength: int64(len(m.Body))}
	if len(m.Body) > 0 {
		request.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(m.Body)), nil }
		request.Body, _ = request.GetBody()
	}
	response, err := transport.RoundTrip(request.WithContext(ctx))
	if err != nil {
		return answer{cause: e.causeOf(ctx, err)}
	}
	defer response.Body.Close()
	if response.ContentLength != 0 && response.StatusCode != http.StatusSwitchingProtocols { // that body would ignore the context
		defer time.AfterFunc(bodyTimeout, cancel).Stop()
		_, _ = io.CopyN(io.Discard, response.Body, maxAnswerBytes)
	}
	return answer{status: response.StatusCode, retryAfter: retryAfter(response.Header)}
}

func (e *endpoint) causeOf(ctx context.Context, err error) string {
	if ctx.Err() != nil {
		return fmt.Sprintf("no answer within %v", e.timeout)
	}
	if failed, is := errors.AsType[connectError](err); is {
		return "cannot connect: " + failed.Error()
	}
	return "the connection ended without a valid HTTP answer"
}

// retryAfter reads the header Retry-After, which has seconds or a date (RFC 9110, section 10.2.3). A date is compared with the
// answer's own Date, so the two clocks need not agree.
func retryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if text == "" {
		return 0
	}
	if strings.Trim(text, "0123456789.") == "" { // some servers send a fraction, although the RFC has none
		seconds, _ := strconv.ParseFloat(text, 64) // 0 if it is malformed, and infinite if it is too large
		return time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second))
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(max(until.Sub(now), 0), maxRetryAfter)
}
