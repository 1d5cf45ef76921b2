package shovel

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"amqpd/amqp"
	"amqpd/internal/amqpclient"
)

var loopback, _ = ParseAllowList([]string{"127.0.0.1"})

func serve(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s
}

func postOnce(t *testing.T, e *endpoint, allow AllowList, caFile string, d *amqpclient.Delivery) answer {
	transport := e.transport(allow, caFile)
	defer transport.CloseIdleConnections()
	return e.post(t.Context(), transport, &posting{Delivery: d, id: webhookID(d)})
}

func TestPost_IsSignedAndKeepsAMessageUnderItsPrefix(t *testing.T) {
	verifier, err := webhooks.NewWebhook(testSecret)
	check(t, err)
	requests := make(chan *http.Request, 1)
	s := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if err := verifier.Verify(body, r.Header); err != nil || verifier.Verify(append(body, '!'), r.Header) == nil {
			t.Errorf("the signature does not cover the body: %v", err)
		}
		requests <- r
	})
	headers, err := amqp.Table{
		{Key: "Authorization", Value: amqp.LongStr("mine")},
		{Key: "a\r\nHost: b", Value: amqp.LongStr(" 5%\r\nX-Key: ü")},
		{Key: "n", Value: amqp.Long(7)},
	}.MarshalBinary()
	check(t, err)
	d := &amqpclient.Delivery{RoutingKey: []byte("k"), Body: []byte("{}\xff")}
	d.Properties = amqp.Properties{MessageID: []byte("a.1"), ContentType: []byte("text/plain\r\nX-Key: mine"), Headers: headers}
	url := strings.Replace(s.URL, "://", "://u:p@", 1) + "/in?a=b"
	e := parseEndpoint(t, `"dest-uri":"`+url+`","dest-headers":{"x-key":"theirs"},"dest-signing-secret":"`+testSecret+`"`)
	if a := postOnce(t, e, loopback, "", d); !a.succeeded() {
		t.Fatal(a)
	}
	r := <-requests
	want := http.Header{}
	for name, value := range map[string]string{
		"Authorization": "Basic dTpw", "X-Key": "theirs", "User-Agent": "amqpd", "Content-Type": "application/octet-stream", "Content-Length": "3",
		"Webhook-Id": "a%2E1", "Amqp-Message-Id": "a.1", "Amqp-Routing-Key": "k", "Amqp-Redelivered": "false",
		"Amqp-Content-Type": "text/plain%0D%0AX-Key: mine", "Amqp-Header-Authorization": "mine", "Amqp-Header-N": "7",
		"Amqp-Header-a%0D%0AHost%3A%20b": "%205%25%0D%0AX-Key: %C3%BC",
		"Amqp-Alias-A-0d-0ahost-3a-20b":  "%205%25%0D%0AX-Key: %C3%BC",
		"Webhook-Timestamp":              r.Header.Get("Webhook-Timestamp"), "Webhook-Signature": r.Header.Get("Webhook-Signature"),
	} {
		want.Set(name, value)
	}
	if !reflect.DeepEqual(r.Header, want) || r.RequestURI != "/in?a=b" {
		t.Errorf("%s has the headers\n%v, want\n%v", r.RequestURI, r.Header, want)
	}
}

func TestPost_ReachesOnlyWhatIsAllowed(t *testing.T) {
	var reached atomic.Int64
	other := serve(t, func(http.ResponseWriter, *http.Request) { reached.Add(1) })
	redirecting := serve(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
	})
	allow, err := ParseAllowList([]string{redirecting.Listener.Addr().String()})
	check(t, err)
	for url, want := range map[string]string{
		redirecting.URL: "307 Temporary Redirect",
		other.URL:       "add " + other.Listener.Addr().String() + " to the setting",
		strings.Replace(other.URL, "127.0.0.1", "localhost", 1): "to the setting shovel-http-allow",
	} {
		e := parseEndpoint(t, `"dest-uri":"`+url+`"`)
		if a := postOnce(t, e, allow, "", new(amqpclient.Delivery)); !strings.Contains(a.String(), want) {
			t.Errorf("%s: %v; want %s", url, a, want)
		}
		if e.transport(allow, "").Proxy != nil {
			t.Error("a proxy would hide the address from the check")
		}
	}
	if reached.Load() > 0 {
		t.Error("a server that is not listed has got a request")
	}
}

func TestPost_VerifiesCertificates(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	caFile := filepath.Join(t.TempDir(), "ca.pem")
	check(t, os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	for _, c := range []struct{ url, caFile, want string }{
		{s.URL, caFile, "200 OK"},
		{s.URL, "", "certificate"},
		{strings.Replace(s.URL, "127.0.0.1", "localhost", 1), caFile, "not localhost"},
	} {
		a := postOnce(t, parseEndpoint(t, `"dest-uri":"`+c.url+`"`), loopback, c.caFile, new(amqpclient.Delivery))
		if !strings.Contains(a.String(), c.want) {
			t.Errorf("%+v: %v", c, a)
		}
	}
}

// Each endpoint writes its first text once, and then repeats the second until the shovel hangs up.
func TestPost_BoundsWhatAnEndpointSends(t *testing.T) {
	const invalid = "the connection ended without a valid HTTP answer"
	for _, c := range []struct{ name, first, repeated, timeout, want string }{
		{"silence", "", "", "0.05", "no answer within 50ms"},
		{"not HTTP", "SECRET\r\n\r\n", "", "600", invalid},
		{"endless headers", "HTTP/1.1 200 OK\r\n", "A: b\r\n", "600", invalid},
		{"endless hints", "", "HTTP/1.1 103 Early Hints\r\n\r\n", "600", invalid},
		{"an endless body", "HTTP/1.1 200 SECRET\r\n\r\n", "SECRET", "600", "200 OK"},
		{"a body that stops", "HTTP/1.1 500 SECRET\r\nContent-Length: 9\r\n\r\n", "", "600", "500 Internal Server Error"},
		{"another protocol", "HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: a\r\n\r\n", "", "600", "101 Switching Protocols"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := serve(t, func(w http.ResponseWriter, _ *http.Request) {
				conn, _, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
				_, err := io.WriteString(conn, c.first)
				for written := 0; err == nil && c.repeated != ""; written += 1000 * len(c.repeated) {
					if written > 64<<20 { // far more than the sockets hold
						t.Error("the shovel reads without end")
						return
					}
					_, err = io.WriteString(conn, strings.Repeat(c.repeated, 1000))
				}
				_, _ = io.Copy(io.Discard, conn)
			})
			e := parseEndpoint(t, `"dest-uri":"`+s.URL+`","dest-timeout":`+c.timeout)
			if a := postOnce(t, e, loopback, "", new(amqpclient.Delivery)); a.String() != c.want {
				t.Errorf("%v; want %s", a, c.want)
			}
		})
	}
}

// net/http repeats a request that it takes for idempotent if a reused connection breaks. That would bypass the pause and the lease.
func TestPost_IsNotRepeatedByTheTransport(t *testing.T) {
	var requests atomic.Int64
	s := serve(t, func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
	})
	e := parseEndpoint(t, `"dest-uri":"`+s.URL+`"`)
	transport := e.transport(loopback, "")
	defer transport.CloseIdleConnections()
	m := &posting{Delivery: &amqpclient.Delivery{Body: []byte("a")}}
	first, second := e.post(t.Context(), transport, m), e.post(t.Context(), transport, m)
	if !first.succeeded() || second.status != 0 || requests.Load() != 2 {
		t.Errorf("%v, then %v, after %d requests", first, second, requests.Load())
	}
}

func TestRetryAfter(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"": 0, "120": 2 * time.Minute, "-1": 0, "1.5": 1500 * time.Millisecond, "3.0": 3 * time.Second, "1.2.3": 0, "NaN": 0,
		"soon": 0, "86400": time.Hour, "99999999999999999999999": time.Hour,
		"Sun, 06 Nov 1994 08:50:07 GMT": 30 * time.Second, "Sunday, 06-Nov-94 08:50:07 GMT": 30 * time.Second, "Sun Nov  6 08:50:07 1994": 30 * time.Second,
		"Sun, 06 Nov 1994 08:00:00 GMT": 0, "Fri, 31 Dec 9999 23:59:59 GMT": time.Hour,
	} {
		if got := retryAfter(http.Header{"Retry-After": {text}, "Date": {"Sun, 06 Nov 1994 08:49:37 GMT"}}); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}
