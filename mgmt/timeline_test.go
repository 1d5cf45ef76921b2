package mgmt

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"amqpd/internal/api/audit"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/kv"
	"amqpd/store"
)

func TestTimeline_ShowsWhatThePermissionsAllowToday(t *testing.T) {
	trail := audit.New(kv.New(filepath.Join(t.TempDir(), "audit.db"), kv.Options{}))
	b, err := broker.Open(broker.Options{NodeName: "amqpd@test", DataDir: t.TempDir(), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256, Audit: slog.New(trail)})
	if err != nil {
		t.Fatal(err)
	}
	n := &fixture{New(Options{Broker: b, Audit: trail}), t}
	defer b.Stop(t.Context())
	defer n.Stop(t.Context())
	n.addUser("root", []string{"administrator"}, "/")
	n.addUser("tenant", []string{"management"}, "/")
	n.addUser("outsider", []string{"management"})
	n.addUser("monitor", []string{"monitoring"})
	n.want(201, "", "PUT", "/api/queues/%2F/orders", `{"durable":true}`)
	n.want(204, "", "DELETE", "/api/queues/%2F/orders/contents", "", as("root"))
	n.want(401, "", "GET", "/api/whoami", "", as("eve"))
	trail.Observe(audit.Record{Time: time.Now(), Action: "node.crash", Node: "amqpd@test"})
	b.SetAlarm(broker.AlarmMemory, true)
	n.findings.notOlderThan(0)
	timeline := func(user string) string { return n.want(200, "", "GET", "/api/timeline", "", as(user)).Body.String() }
	for deadline := time.Now().Add(testTimeout); !strings.Contains(timeline("root"), "alarm.memory"); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the alarm is not recorded")
		}
	}

	check := func(user, want string) {
		t.Helper()
		var seen []string
		body := timeline(user)
		for _, word := range []string{"alarm.memory", "node.crash", "queue.purge", "root", "user.put", "refused.login", "127.0.0.1"} {
			if strings.Contains(body, word) {
				seen = append(seen, word)
			}
		}
		if got := strings.Join(seen, " "); got != want {
			t.Errorf("%s sees %q, want %q", user, got, want)
		}
	}
	check("root", "alarm.memory node.crash queue.purge root user.put refused.login 127.0.0.1")
	check("monitor", "alarm.memory node.crash")
	check("tenant", "alarm.memory queue.purge")
	check("outsider", "alarm.memory")
	n.apply(meta.DeletePermission{User: "tenant", Vhost: "/"})
	check("tenant", "alarm.memory")

	for _, query := range []string{"limit=0", "limit=1001", "cursor=7", "from=night", "from=2&to=1", "routine=no"} {
		n.want(400, "", "GET", "/api/timeline?"+query, "")
	}
	n.want(200, `{"events":[],"missing_nodes":[],"missing_reasons":{},"cursor":null}`, "GET", "/api/timeline?to=1", "")
}
