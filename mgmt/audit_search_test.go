package mgmt

import (
	"encoding/json"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/audit"
	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/kv"
	"amqpd/store"
)

func TestAudit_Search(t *testing.T) {
	trail := audit.New(kv.New(filepath.Join(t.TempDir(), "audit.db"), kv.Options{}))
	b, err := broker.Open(broker.Options{NodeName: "amqpd@test", DataDir: t.TempDir(), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256, Audit: slog.New(trail)})
	if err != nil {
		t.Fatal(err)
	}
	n := &fixture{New(Options{Broker: b, Audit: trail}), t}
	defer b.Stop(t.Context())
	defer n.Stop(t.Context())

	n.want(201, "", "PUT", "/api/users/ann", `{"password":"`+password+`","tags":"monitoring"}`)
	n.want(201, "", "PUT", "/api/queues/%2F/Orders", `{"durable":true}`)
	n.want(401, "", "DELETE", "/api/users/guest", "", as("ann"))
	n.want(401, "", "GET", "/api/whoami", "", as("eve"))
	n.want(401, "", "GET", "/api/audit", "", as("ann"))

	search := func(query string) (actions []string) {
		for cursor := ""; ; {
			var page struct {
				Node, Cursor string
				Records      []map[string]any
			}
			body := n.want(200, "", "GET", "/api/audit?"+query+"&cursor="+cursor, "").Body.String()
			if err := json.Unmarshal([]byte(body), &page); err != nil || page.Node != "amqpd@test" || strings.Contains(body, password) {
				t.Fatalf("%s: %v", body, err)
			}
			for _, r := range page.Records {
				actions = append(actions, r["action"].(string))
			}
			if cursor = page.Cursor; cursor == "" {
				return actions
			}
		}
	}
	for query, want := range map[string]string{
		"user=guest&limit=1":             "queue.put user.put",
		"outcome=refused":                "login http.request",
		"action=queue&vhost=/":           "queue.put",
		"text=orders&node=amqpd@test":    "queue.put",
		"user=eve&from=1000":             "login",
		"to=2020-01-01T00:00:00%2B01:00": "",
	} {
		if got := strings.Join(search(query), " "); got != want {
			t.Errorf("%s finds %q, want %q", query, got, want)
		}
	}
	n.want(404, "", "GET", "/api/audit?node=amqpd@other", "")
	for _, query := range []string{"limit=0", "limit=1001", "cursor=x", "outcome=maybe", "from=yesterday", "to=2020-01-01"} {
		n.want(400, "", "GET", "/api/audit?"+query, "")
	}
}
