package standby

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestProbePrimary_OnlyTheNodeOrNoConnectionMeansDown(t *testing.T) {
	answering := func(status int, body string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	unverified := httptest.NewTLSServer(http.NotFoundHandler())
	defer unverified.Close()
	for name, c := range map[string]struct {
		address         string
		serves, unknown bool
	}{
		"in service":          {answering(200, `{"status":"ok"}`), true, false},
		"not in service":      {answering(503, `{"status":"failed","reason":"closed"}`), false, false},
		"a proxy's login":     {answering(401, "<html>"), false, true},
		"a proxy's 404":       {answering(404, "404 page not found"), false, true},
		"a proxy's 503":       {answering(503, "no healthy upstream"), false, true},
		"unknown certificate": {unverified.URL, false, true},
		"missing cacertfile":  {unverified.URL + "?cacertfile=" + t.TempDir() + "/absent.pem", false, true},
	} {
		got := ProbePrimary(t.Context(), t.TempDir(), []string{c.address})
		if (got.Serving != "") != c.serves || (got.Doubt != "") != c.unknown {
			t.Errorf("%s: got %+v, want serves=%t and unknown=%t", name, got, c.serves, c.unknown)
		}
	}
	unverified.Close()
	if got := ProbePrimary(t.Context(), t.TempDir(), []string{unverified.URL}); got.Serving != "" || got.Doubt != "" {
		t.Errorf("no connection: got %+v, want a primary that serves no clients", got)
	}
}
