package server

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/internal/cli/ctl"
)

// In these tests, each subtest is one run of the same node.

func TestDefaultUserReset(t *testing.T) {
	dir := dirOf(t, map[string]string{"users.json": `{"users":[{"name":"app","password":"app","tags":"management"}]}`})
	flags := []string{"--data-dir", t.TempDir(), "--definitions", filepath.Join(dir, "users.json"), "--default-user=admin", "--default-user-reset"}
	for _, passwords := range [][2]string{{"first", "second"}, {"second", "first"}} {
		t.Run(passwords[0], func(t *testing.T) {
			n := startConfigured(t, "default_pass = "+passwords[0], flags...)
			n.expect("admin:"+passwords[0], "GET http /api/permissions/%2F/admin", "", 200, `"write":".*"`)
			n.expect("app:app", "GET http /api/whoami", "", 200, "app")
			n.expect("admin:"+passwords[1], "GET http /api/whoami", "", 401, "")
		})
	}
}

func TestPlugins_ChangesLastWithASettingsFile(t *testing.T) {
	file := filepath.Join(dirOf(t, map[string]string{"amqpd.yaml": "message-timestamp: overwrite"}), "amqpd.yaml")
	t.Run("change", func(t *testing.T) {
		n := startConfigured(t, "", "--config", file)
		n.command("rabbitmq-plugins", "enable", "rabbitmq_event_exchange")
		n.command("rabbitmq-plugins", "disable", "rabbitmq_prometheus")
		var said strings.Builder
		code := ctl.Run("rabbitmq-plugins", []string{"--data-dir", n.dir, "disable", "rabbitmq_message_timestamp"}, ctl.IO{Out: io.Discard, Err: &said})
		if code == 0 || !strings.Contains(said.String(), "message-timestamp") {
			t.Errorf("disabling what the settings enable: exit code %d, %s", code, &said)
		}
	})
	t.Run("restart", func(t *testing.T) {
		n := startConfigured(t, "", "--config", file)
		n.expect(guest, "GET http /api/settings/message-timestamp", "", 200, `"value":"overwrite"`)
		for _, listed := range []string{n.command("rabbitmq-plugins", "list", "-e"), n.command("rabbitmqctl", "status")} {
			if !strings.Contains(listed, "rabbitmq_event_exchange") || strings.Contains(listed, "rabbitmq_prometheus") {
				t.Error(listed)
			}
		}
	})
}
