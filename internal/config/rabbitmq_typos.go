package config

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"amqpd/internal/plumbing/spelling"
	"amqpd/internal/rabbitmq"
)

// An unknown key does not always stop the start: RabbitMQ ignores one in Erlang terms, and a few groups take any
// name. It does if it is nearly a key that restricts access, because the node would run without that restriction.

// restricts matches the keys of the settings that can keep clients out.
var restricts = regexp.MustCompile(`tls|auth|login|listen|anonymous|loopback|password|max-|limits|http-no-|queue-types|client-id|session|origins|^default-`)

// verifyKey matches the keys whose mistyped value would turn off the verification of peers.
var verifyKey = regexp.MustCompile(`(ssl|tls).*\.verify$`)

// restrictingKeys returns the patterns of RabbitMQ's keys for those settings, and of the keys that are refused.
var restrictingKeys = sync.OnceValue(func() []string {
	patterns := rabbitmq.RefusedKeys()
	for _, row := range settings {
		if restricts.MatchString(row.key) {
			patterns = append(patterns, strings.Fields(row.rabbit.keys)...)
		}
	}
	for _, plugin := range []string{"", "mqtt.", "stomp.", "stream."} { // the names in Erlang terms
		patterns = append(patterns, plugin+"tcp_listeners.$n", plugin+"tcp_listeners")
	}
	return patterns
})

// misspelledRestriction returns the restricting key that key becomes if a typo in one of its parts is corrected.
func misspelledRestriction(key string) (meant string, found bool) {
	parts := strings.Split(key, ".")
	// The name of one group is no typo of another's, however near: amqp10_client and amqp_client.
	isGroup := slices.ContainsFunc(restrictingKeys(), func(p string) bool { return strings.HasPrefix(p, parts[0]+".") })
	for _, pattern := range restrictingKeys() {
		for i, name := range strings.Split(pattern, ".") {
			if i >= len(parts) || i == 0 && isGroup || name == parts[i] || name[0] == '$' || spelling.Edits(name, parts[i]) > min(len(name)/4, 2) {
				continue
			}
			meant = strings.Join(slices.Replace(slices.Clone(parts), i, i+1, name), ".")
			if rabbitmq.Match(pattern, meant) {
				return meant, true
			}
		}
	}
	return "", false
}
