package main

import (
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
