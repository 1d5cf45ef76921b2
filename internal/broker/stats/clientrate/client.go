package clientrate

import "time"

// Identity is what an operator recognises a client by. It stays the same when the client reconnects. Nodes exchange it,
// so its fields keep their names. The zero value stands for a client that is not known.
type Identity struct {
	User string
	Name string // the connection name or client ID that the client has chosen, or ""
	Host string
}

// Client identifies one connection of a client.
type Client struct {
	Identity
	Connection string
	Opened     time.Time
}

// follows reports whether c is the given connection, or was opened after the time at and so may have replaced it.
func (c *Client) follows(connection string, at, now int64) bool {
	return c.Connection == connection || time.Since(c.Opened).Milliseconds() <= now-at
}
