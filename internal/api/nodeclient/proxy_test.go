package nodeclient

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// answer is what a server sends for a request.
type answer struct {
	status int
	header http.Header
	body   string
}

func (a answer) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	for name, values := range a.header {
		w.Header()[name] = values
	}
	w.WriteHeader(a.status)
	_, _ = io.WriteString(w, a.body)
}

// nodeHeaders are among the headers of every answer of amqpd 0.9.0.
var nodeHeaders = http.Header{"Vary": {"accept, accept-encoding, origin"}, "Content-Security-Policy": {"default-src 'none'; frame-ancestors 'none'"}}

func TestClient_TellsTheNodeFromAProxy(t *testing.T) {
	const page = "<html><body>nginx</body></html>"
	hardened := http.Header{"Vary": {"Origin", "Accept-Encoding"}, "Content-Security-Policy": {"default-src 'none'"}}
	for name, c := range map[string]struct {
		answer
		isNode bool
	}{
		"the node's 404":              {answer{404, nodeHeaders, `{"error":"Object Not Found","reason":"Not Found"}`}, true},
		"the node's bare 401":         {answer{401, nodeHeaders, ""}, true},
		"a page for the node's error": {answer{404, nodeHeaders, page}, true},
		"RabbitMQ's 404":              {answer{404, nil, `{"error":"Object Not Found","reason":"Not Found"}`}, true},
		"RabbitMQ's failed check":     {answer{503, nil, `{"status":"failed","reason":"alarms"}`}, true},
		"RabbitMQ's 405":              {answer{405, nil, ""}, true},
		"a login gateway":             {answer{401, nil, page}, false},
		"an ingress":                  {answer{404, nil, "404 page not found"}, false},
		"a bare 404":                  {answer{404, hardened, ""}, false},
		"a gateway's JSON":            {answer{404, nil, `{"status":"Failure","reason":"NotFound"}`}, false},
		"a limit on bodies":           {answer{413, nil, page}, false},
		"a bad gateway":               {answer{502, hardened, ""}, false},
		"no backend":                  {answer{503, nil, page}, false},
		"a gateway's timeout":         {answer{504, nil, page}, false},
		"a redirect":                  {answer{301, http.Header{"Location": {"/api/overview"}}, page}, false},
		"a maintenance page":          {answer{200, nil, page}, false},
		"a bare success":              {answer{204, nil, ""}, false},
	} {
		t.Run(name, func(t *testing.T) {
			routes := http.NewServeMux()
			routes.Handle("/api/overview", answer{200, nodeHeaders, "{}"})
			routes.Handle("/api/other", c.answer)
			server := httptest.NewServer(routes)
			defer server.Close()
			n, err := Remote(t.Context(), server.URL)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			_, streamed := n.Open(t.Context(), "/api/other")
			for _, err := range []error{streamed, n.Do(t.Context(), http.MethodPost, "/api/other", nil, nil)} {
				if HasStatus(err, c.status) != c.isNode || FromProxy(err) == c.isNode || strings.Contains(err.Error(), "<") {
					t.Errorf("got the %T %q; want the node's answer: %t", err, err, c.isNode)
				}
			}
		})
	}
}

func TestClient_UsesANewConnectionAfterATimeout(t *testing.T) {
	ctx, timeOut := context.WithCancel(t.Context())
	defer timeOut()
	peers := make(chan string, 3)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		peers <- r.RemoteAddr
		if r.URL.Path == "/api/silent" {
			timeOut()
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, "{}")
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := Remote(t.Context(), server.URL+"?cacertfile="+authority)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Do(ctx, http.MethodGet, "/api/silent", nil, nil); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want a timeout", err)
	}
	if err := n.Do(t.Context(), http.MethodGet, "/api/overview", nil, nil); err != nil {
		t.Fatal(err)
	}
	first, silent, next := <-peers, <-peers, <-peers
	if first != silent || next == silent {
		t.Errorf("the requests came from %s, %s and %s; want a new connection only for the last", first, silent, next)
	}
}
