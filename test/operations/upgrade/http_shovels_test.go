package upgrade

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
)

// The queue stays empty, so the shovel makes no request.
func TestHTTPShovelsWaitForAHeldUpgrade(t *testing.T) {
	t.Parallel()
	const value = `"value":{"src-uri":"amqp://","src-queue":"q","dest-uri":"http://127.0.0.1:1/","reconnect-delay":0.05}`
	definitions := filepath.Join(t.TempDir(), "definitions.json")
	must.OK(t, os.WriteFile(definitions, []byte(`{"parameters":[{"vhost":"/","component":"shovel","name":"loaded",`+value+`}]}`), 0o600))
	n := mixed.Release(t).Start(t)
	n.Stop()
	n.SetBinary(amqpd)
	n.SetFlags(holdUpgrade, "--definitions", definitions, "--shovel-http-allow", "127.0.0.1:1")
	n.Restart()

	const reason = "is held: run amqpd ctl finalize_upgrade"
	n.Shows("/api/shovels", reason)
	status, text := n.Request(http.MethodPut, "/api/parameters/shovel/%2F/new", "{"+value+"}")
	if status != http.StatusBadRequest || !strings.Contains(string(text), reason) {
		t.Errorf("%d %s", status, text)
	}
	n.Ask(http.MethodPost, "/api/upgrade/finalize", "")
	n.Shows("/api/shovels", `"state":"running"`)
	n.Ask(http.MethodPut, "/api/parameters/shovel/%2F/new", "{"+value+"}")
}
