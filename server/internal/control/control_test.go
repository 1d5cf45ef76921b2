package control

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"amqpd/internal/api/controlsocket"
	"amqpd/internal/api/nodeclient"
)

// start returns a server, and a function that sends a request to its socket.
func start(t *testing.T) (*Server, func(method, path string) (status int, body string)) {
	dir := t.TempDir()
	c := Start(nodeclient.Identity{Node: "n"}, func(bool) string { return "" }, nil, slog.New(slog.DiscardHandler))
	t.Cleanup(c.Close)
	c.Listen(dir)
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return nodeclient.Dial(dir) },
	}}
	return c, func(method, path string) (int, string) {
		request, err := http.NewRequestWithContext(t.Context(), method, "http://node"+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return response.StatusCode, string(body)
	}
}

func TestServer_FollowsTheBroker(t *testing.T) {
	c, send := start(t)
	api := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	for _, step := range []struct {
		name             string
		do               func()
		running, booting bool
		status           int
	}{
		{"booting", func() { c.SetBooting(true) }, false, true, http.StatusServiceUnavailable},
		{"open", func() { c.Open(api, nil) }, true, false, http.StatusNoContent},
		{"booted", func() { c.SetBooting(false) }, true, false, http.StatusNoContent},
		{"released", func() { c.Release(t.Context()) }, false, false, http.StatusServiceUnavailable},
	} {
		step.do()
		_, identity := send(http.MethodGet, nodeclient.IdentityPath)
		if strings.Contains(identity, `"running":true`) != step.running || strings.Contains(identity, `"booting":true`) != step.booting {
			t.Errorf("%s: the identity is %s", step.name, identity)
		}
		if status, _ := send(http.MethodGet, "/api/overview"); status != step.status {
			t.Errorf("%s: the API answers %d, want %d", step.name, status, step.status)
		}
	}
}

func TestServer_PassesOrdersOn(t *testing.T) {
	c, send := start(t)
	for _, what := range controlsocket.Orders {
		for _, row := range []struct {
			reply  error
			status int
			body   string
		}{
			{nil, http.StatusOK, ""},
			{errors.New("not now"), http.StatusConflict, "not now"},
		} {
			go func() {
				o := <-c.Orders()
				if o.What != what || o.Node != "other" {
					t.Errorf("%s arrives as %+v", what, o)
				}
				o.Reply(row.reply)
			}()
			if status, body := send(http.MethodPost, controlsocket.OrderPath+what+"?node=other"); status != row.status || body != row.body {
				t.Errorf("%s: got %d %q, want %d %q", what, status, body, row.status, row.body)
			}
		}
	}
}
