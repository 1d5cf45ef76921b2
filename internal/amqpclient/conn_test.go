package amqpclient

import (
	"testing"

	"amqpd/amqp"
)

// A federation link forgets the queue that it had under an earlier name once that is not found.
func TestIsNotFound_NotForAQueueWhoseNodeIsDown(t *testing.T) {
	for text, want := range map[string]bool{
		"NOT_FOUND - no queue 'home node ' in vhost '/'":                                      true,
		"NOT_FOUND - no exchange 'x' in vhost '/'":                                            true,
		"NOT_FOUND - home node 'n' of durable queue 'q' in vhost '/' is down or inaccessible": false,
		"NOT_FOUND - queue 'q' in vhost '/' process is stopped by supervisor":                 false,
		"NOT_FOUND - failed to perform operation on queue 'q' in vhost '/' due to timeout":    false,
		"NOT_FOUND - the queue's node went down":                                              false,
	} {
		if IsNotFound(closeError(amqp.CodeNotFound, text, false)) != want {
			t.Errorf("%s: want %t", text, want)
		}
	}
}
