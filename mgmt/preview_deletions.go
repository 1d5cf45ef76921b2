package mgmt

import (
	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/preview"
)

// The deletion of a queue, an exchange or a binding can cut the dead-letter route of another queue. These previews name
// those queues, even if they are empty now, as a queue is whose consumers keep up. They do not count what the deleted object itself holds.

// previewQueueDeletion handles POST /api/preview/queues/{vhost}/{queue}/deletion.
func previewQueueDeletion(c *call) error {
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	if err := a.MayConfigure("queue", q.Name); err != nil {
		return err
	}
	return c.previewDeletion(meta.DeleteQueue{Vhost: q.Vhost, Name: q.Name}, nil)
}

// previewExchangeDeletion handles POST /api/preview/exchanges/{vhost}/{exchange}/deletion.
func previewExchangeDeletion(c *call) error {
	x, exists := c.view().Exchange(c.path("vhost"), c.exchange("exchange"))
	if !exists {
		return notFound()
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	if err := a.MayConfigure("exchange", x.Name); err != nil {
		return err
	}
	return c.previewDeletion(meta.DeleteExchange{Vhost: x.Vhost, Name: x.Name}, x)
}

// previewUnbinding handles POST /api/preview/bindings/{vhost}/e/{source}/{type}/{destination}/{properties}/deletion.
func previewUnbinding(c *call) error {
	b, err := c.bindingOfPath()
	if err != nil {
		return err
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	if err := a.MayBind(*b); err != nil {
		return err
	}
	return c.previewDeletion(meta.Unbind{Binding: *b}, nil)
}

// previewVhostDeletion handles POST /api/preview/vhosts/{vhost}/deletion. It names only the links, because the virtual host's
// own resource has the numbers of its messages.
func previewVhostDeletion(c *call) error {
	trial, err := c.try(meta.DeleteVhost{Name: c.path("vhost")})
	if err != nil {
		return err
	}
	return c.previewChange(preview.Change{Trial: trial, DeletedVhost: c.path("vhost")})
}

// seesLinksOf reports whether the caller may list the links of a virtual host, or their parameters.
func (c *call) seesLinksOf(vhost string) bool {
	return c.isAdministrator() || (c.isMonitor() || c.tags.Has(auth.Policymaker)) && c.mayEnter(vhost)
}

// previewDeletion responds with the preview of a command. x is the exchange that the command deletes, or nil.
func (c *call) previewDeletion(command meta.Command, x *meta.Exchange) error {
	trial, err := c.try(command)
	if err != nil {
		return err
	}
	return c.previewChange(preview.Change{Trial: trial, Vhosts: []string{c.path("vhost")}, Deletes: true, DeletedExchange: x})
}
