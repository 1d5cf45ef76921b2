package rabbitconf

import (
	"iter"
	"log/slog"
	"strings"

	"amqpd/internal/rabbitmq"
)

// LogUnused warns about the parts of RabbitMQ's configuration that have no effect: one line per
// plugin, and one per reason for the other keys.
func LogUnused(log *slog.Logger, idle []UnusedKey) {
	var keys []UnusedKey
	for _, k := range idle {
		if plugin, is := strings.CutPrefix(k.Key, rabbitmq.PluginKey); is {
			log.Warn("this plugin is enabled, and amqpd does not have it", "plugin", plugin, "enabled_in", k.Place, "consequence", k.Why)
		} else {
			keys = append(keys, k)
		}
	}
	for why, keys := range byReason(keys) {
		log.Warn("keys of RabbitMQ's configuration have no effect here; amqpd config shows where they are set", "keys", strings.Join(keys, " "), "why", why)
	}
}

// UnusedKey is a key of RabbitMQ's configuration that has no effect in amqpd.
type UnusedKey struct{ Key, Place, Why string }

// byReason groups keys by reason, in order of first appearance.
func byReason(idle []UnusedKey) iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		keys := map[string][]string{}
		var reasons []string
		for _, k := range idle {
			if keys[k.Why] == nil {
				reasons = append(reasons, k.Why)
			}
			keys[k.Why] = append(keys[k.Why], k.Key)
		}
		for _, why := range reasons {
			if !yield(why, keys[why]) {
				return
			}
		}
	}
}
