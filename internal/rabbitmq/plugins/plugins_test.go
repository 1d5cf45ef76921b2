package plugins

import (
	"slices"
	"testing"
)

func TestRunning(t *testing.T) {
	got := Running([]string{"amqp", "https", "mqtt/ssl"}, map[string]string{"message-timestamp": "overwrite", "event-exchange": "false"})
	want := Enabled([]string{"rabbitmq_management", "rabbitmq_mqtt", "rabbitmq_message_timestamp"})
	if !slices.Equal(got, want) || !slices.Contains(got, "rabbitmq_mqtt") || slices.Contains(got, "rabbitmq_prometheus") {
		t.Errorf("got %q, want %q", got, want)
	}
}
