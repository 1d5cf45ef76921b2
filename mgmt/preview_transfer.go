package mgmt

import (
	"context"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/preview"
)

const transferPreviewRoute = "POST /api/preview/queues/{vhost}/{queue}/transfers"

// transferPreviewTimeout limits how long a preview examines messages, so that a client gets an answer for any backlog.
const transferPreviewTimeout = 20 * time.Second

// previewTransfer handles POST /api/preview/queues/{vhost}/{queue}/transfers.
func previewTransfer(c *call) error {
	a, ask, err := c.transferRequest()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), transferPreviewTimeout)
	defer cancel()
	plan, err := a.TryTransfer(ctx, ask)
	if err != nil {
		return readError(err)
	}
	now, err := c.try(meta.Batch{})
	if err != nil {
		return err
	}
	source, exists := now.After.Queue(c.path("vhost"), ask.Queue)
	if !exists {
		return notFound()
	}
	p := preview.OfTransfer(preview.Change{Trial: now, Counts: c.presentCounts()}, source, &ask, plan)
	return c.item(obj(
		m("messages", integer(p.Messages)), m("failing", integer(p.Failing)), m("unexamined", integer(p.Unexamined)),
		m("destinations", marshalled(p.Destinations)), m("destination_count", integer(p.DestinationCount)),
		m("last_position", integerOrNull(int64(plan.LastPosition))),
		m("warnings", strs(p.Warnings)), m("notes", strs(p.Notes)),
	))
}
