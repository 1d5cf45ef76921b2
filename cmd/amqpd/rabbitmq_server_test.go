package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/config"
)

// As rabbitmq-server, the node uses RabbitMQ's paths, which need not exist.
func TestRabbitMQServer(t *testing.T) {
	t.Setenv("RABBITMQ_SERVER_START_ARGS", "")
	if got := byName([]string{"/usr/sbin/rabbitmq-server", "-detached", "-rabbit", "heartbeat", "5"}); !slices.Equal(got, []string{"rabbitmq-server", "--detached"}) {
		t.Errorf("%q", got)
	}
	cmd := rabbitmqServerCommand()
	cmd.Flags().Lookup(config.FileFlag).Value.Set(filepath.Join(t.TempDir(), "none"))
	c, err := config.Load(config.FromFlags(cmd.Flags()))
	if err != nil || c.DataDir != "/var/lib/rabbitmq/amqpd" || !strings.HasPrefix(c.NodeName, "rabbit@") || c.BrokerOptions().Heartbeat != 5 {
		t.Errorf("%+v, %v", c, err)
	}
}

// rabbitmq-env.conf names the PID file, the directory of the log, and an advanced file whose name hides its format.
func TestRabbitMQServer_ReadsTheShellFile(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"rabbitmq-env.conf": "NODENAME=mq@here\nPID_FILE=/run/mq.pid\nLOG_BASE=/logs\nADVANCED_CONFIG_FILE=" + dir + "/extra.conf\n",
		"extra.conf":        "[{rabbit, [{heartbeat, 33}]}].\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := rabbitmqServerCommand()
	cmd.Flags().Lookup(config.FileFlag).Value.Set(dir)
	c, err := config.Load(config.FromFlags(cmd.Flags()))
	if err != nil {
		t.Fatal(err)
	}
	if c.PIDFile != "/run/mq.pid" || c.LogFile != "/logs/mq@here.log" || c.BrokerOptions().Heartbeat != 33 || len(c.Unused) > 0 {
		t.Errorf("the PID file is %s, the log %s and the heartbeat %d; unused are %v", c.PIDFile, c.LogFile, c.BrokerOptions().Heartbeat, c.Unused)
	}
}
