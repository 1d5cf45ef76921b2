package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const certificateName = "ssl-cert-login-from"

// rabbitConf returns the flag for a rabbitmq.conf with a text.
func rabbitConf(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rabbitmq.conf")
	must.OK(t, os.WriteFile(path, []byte(text), 0o600))
	return "--config=" + path
}

func expectSetting(t *testing.T, n *node.Node, key, want string) {
	t.Helper()
	var setting struct{ Value string }
	must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/settings/"+key, ""), &setting))
	if setting.Value != want {
		t.Errorf("%s is %q, want %q", key, setting.Value, want)
	}
}

func TestNewNodeKeepsRabbitDefaults(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t, rabbitConf(t, ""))
	n.Kill()
	n.Restart()
	expectSetting(t, n, certificateName, "distinguished_name")
	expectSetting(t, n, "node-name", "rabbit@<hostname>")
}

// 0.5.0 is the last release without RabbitMQ's defaults.
func TestReleaseNodeKeepsItsDefaults(t *testing.T) {
	t.Parallel()
	conf := rabbitConf(t, "")
	n := amqpd.StartAt(t, unpack(t, "testdata/format-6-0.5.0-stopped.tar.gz"), conf)
	expectSetting(t, n, certificateName, "common_name")
	expectSetting(t, n, "node-name", "amqpd@<hostname>")
	n.AwaitLog("setting=" + certificateName)
	out, code := amqpd.Run(t, "config", conf, "--data-dir", n.Data())
	if code != 0 || strings.Count(out, "kept for an existing node") != 2 {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestReleaseOpensDirectoryWithRabbitDefaults(t *testing.T) {
	t.Parallel()
	release := mixed.Release(t)
	n := release.Start(t, rabbitConf(t, ""), holdUpgrade)
	n.Ask(http.MethodPut, "/api/queues/%2F/q", `{"durable":true}`)
	for _, binary := range []*node.Binary{amqpd, release, amqpd} {
		n.Stop()
		n.SetBinary(binary)
		n.Restart()
		n.Ask(http.MethodGet, "/api/queues/%2F/q", "")
	}
	expectSetting(t, n, certificateName, "distinguished_name")
}

// joinAs starts a cluster of one node with a binary and flags, and lets a new node with RabbitMQ's files join it.
func joinAs(t *testing.T, want string, first *node.Binary, flags ...string) {
	t.Helper()
	c := amqpd.NewCluster(t, node.Loopback(2))
	old := c.Add(t.TempDir(), append(flags, "--cluster-expect", "1")...)
	old.SetBinary(first)
	old.Restart()
	added := c.Add(t.TempDir(), rabbitConf(t, ""), "--cluster-expect", "never")
	added.Restart()
	expectSetting(t, added, certificateName, want)
	added.Stop()
	added.Restart()
	expectSetting(t, added, certificateName, want)
}

func TestNewMemberFollowsItsCluster(t *testing.T) {
	t.Parallel()
	joinAs(t, "common_name", amqpd)
	joinAs(t, "distinguished_name", amqpd, rabbitConf(t, ""))
}

// A member that had no reason to follow when it joined, or got no answer then, must not refuse the others' clients for good.
func TestMemberFollowsItsClusterAtALaterStart(t *testing.T) {
	t.Parallel()
	const user = "/api/users/CN=client"
	c := amqpd.NewCluster(t, node.Loopback(2))
	old := c.Add(t.TempDir(), "--cluster-expect", "1")
	old.Restart()
	old.Ask(http.MethodPut, user, `{"password_hash":"","tags":""}`)
	added := c.Add(t.TempDir(), rabbitConf(t, ""), "--cluster-expect", "never")
	added.Restart()
	expectSetting(t, added, certificateName, "distinguished_name")
	added.Ask(http.MethodDelete, user, "")
	added.Stop()
	added.Restart()
	expectSetting(t, added, certificateName, "common_name")
}

func TestReleaseIsFollowedByNewMember(t *testing.T) {
	t.Parallel()
	joinAs(t, "common_name", mixed.Release(t))
}

// Both versions must compute the same leaders from a declare that has the default locator.
func TestReleaseAgreesOnDefaultLocator(t *testing.T) {
	t.Parallel()
	c := amqpd.NewCluster(t, node.Loopback(2), rabbitConf(t, "queue_master_locator = min-masters"), "--cluster-expect", "2")
	current, old := c.Add(t.TempDir()), c.Add(t.TempDir())
	old.SetBinary(mixed.Release(t))
	current.Launch()
	old.Restart()
	current.AwaitReady()
	led := map[string]int{}
	for i := range 4 {
		path := fmt.Sprint("/api/queues/%2F/q", i)
		current.Ask(http.MethodPut, path, `{"durable":true}`)
		var ours, theirs struct{ Node string }
		must.OK(t, json.Unmarshal(current.Ask(http.MethodGet, path, ""), &ours))
		must.Eventually(t, "both nodes name the same leader", func() bool {
			_, text := old.Request(http.MethodGet, path, "")
			return json.Unmarshal(text, &theirs) == nil && theirs == ours
		})
		led[ours.Node]++
	}
	if len(led) != 2 {
		t.Errorf("the leaders are %v", led)
	}
}
