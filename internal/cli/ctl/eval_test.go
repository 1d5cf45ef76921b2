package ctl

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestEval(t *testing.T) {
	answers := map[string]string{
		"/api/overview":                   `{"node":"a"}`,
		"/api/nodes":                      `[{"name":"a","running":true},{"name":"b","running":true},{"name":"c"}]`,
		"/api/settings/amqp10-address-v1": `{"value":"true"}`,
		"/api/stream/connections": `[{"name":"1","node":"a"},
			{"name":"2","node":"a","client_properties":{"connection_name":"my app"}},
			{"name":"3","node":"a","client_properties":{"connection_name":"my app 2"}},
			{"name":"4","node":"b","client_properties":{"connection_name":"my app"}}]`,
	}
	for _, test := range []struct{ expression, want, closed string }{
		{"nodes().", "[b]", ""},
		{"rabbit_deprecated_features:is_permitted(amqp_address_v1).", "true", ""},
		{`rabbit_stream:kill_connection("my app").`, "ok", "2"},
		{`rabbit_stream:kill_connection("").`, "ok", ""},
	} {
		closed := ""
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				closed += strings.TrimPrefix(r.URL.Path, "/api/connections/")
			}
			_, _ = io.WriteString(w, answers[r.URL.Path])
		}))
		var out bytes.Buffer
		code := Run("rabbitmqctl", []string{"--url", s.URL, "eval", test.expression}, IO{Out: &out, Err: &out})
		s.Close()
		if code != 0 || out.String() != test.want+"\n" || closed != test.closed {
			t.Errorf("%s ended with %d, printed %q and closed %q", test.expression, code, out.String(), closed)
		}
	}
}
