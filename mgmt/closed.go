package mgmt

import (
	"time"

	"amqpd/internal/api"
	"amqpd/mgmt/jsonshape"
)

// getClosed handles GET /api/closed.
func getClosed(c *call) error {
	s := api.ParseClosure(c.view().ClosedRecord())
	since := jsonshape.RawJSON([]byte("null"))
	if s.Closed {
		since = str(s.Since.UTC().Format(time.RFC3339))
	}
	return c.item(obj(m("closed", boolean(s.Closed)), m("reason", str(s.Reason)), m("user", str(s.User)), m("since", since)))
}

// putClosed handles PUT /api/closed.
func putClosed(c *call) error {
	b, err := c.body()
	if err != nil {
		return err
	}
	reason, err := b.text("reason", "")
	if err != nil {
		return err
	}
	if len(reason) > api.MaxClosureReason {
		return badRequest("the reason is longer than %d bytes", api.MaxClosureReason)
	}
	_ = c.control.SetReadDeadline(time.Time{}) // its expiry would cancel the request
	err = c.s.broker.CloseToClients(c.r.Context(), c.actor(), reason)
	return c.done(backupError(err))
}

// deleteClosed handles DELETE /api/closed.
func deleteClosed(c *call) error {
	err := c.s.broker.GiveUpRestores(c.actor())
	if err != nil {
		return backupError(err)
	}
	return c.done(c.s.broker.ReopenToClients(c.r.Context(), c.actor()))
}

// errClosedParameter refuses a change of the closed state as a global parameter, which would skip the checks and the
// waits of putClosed and deleteClosed.
var errClosedParameter = badRequest("use /api/closed to close and reopen the cluster")
