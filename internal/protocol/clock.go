package protocol

import (
	"time"

	"amqpd/internal/plumbing/steady"
)

// Now returns the time by which the broker expires and delays things, such as Retained.Expires. Unlike time.Now, it
// does not jump when the wall clock is set.
func Now() time.Time { return steady.Now() }
