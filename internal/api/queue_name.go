package api

import "strings"

// Whether a queue belongs to one client, as a queue for replies does, is a guess from its name. So the answer decides only
// how urgent a finding is.

const minIDLength = 10 // hexadecimal digits

// IsPrivateQueue reports whether the broker or a client has generated a name for one connection, session or request.
func IsPrivateQueue(name string) bool {
	for _, prefix := range []string{"amq.rabbitmq.reply-to", "mqtt-subscription-", "stomp-subscription-", "spring.gen-"} {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	_, generated := CutQueueID(name)
	return generated
}

// CutQueueID returns what precedes the generated part of a queue's name, such as a UUID, and whether there is one.
func CutQueueID(name string) (prefix string, found bool) {
	const serverNamed = "amq.gen-"
	if strings.HasPrefix(name, serverNamed) {
		return serverNamed, true
	}
	for start := 0; ; {
		rest := name[start:]
		id := strings.TrimSuffix(rest, strings.TrimLeft(rest, "0123456789abcdefABCDEF-"))
		if len(id)-strings.Count(id, "-") >= minIDLength && strings.ContainsAny(id, "0123456789") {
			return name[:start], true
		}
		separator := strings.IndexAny(rest, ".-_:/@")
		if separator < 0 {
			return "", false
		}
		start += separator + 1
	}
}
