package mgmt

import (
	"amqpd/internal/cluster/meta"
	"amqpd/internal/links/shovel"
	"amqpd/mgmt/preview"
)

// previewShovel handles POST /api/preview/shovels/{vhost}/{name}.
func previewShovel(c *call) error {
	b, err := c.bodyWith("value")
	if err != nil {
		return err
	}
	if _, exists := c.view().Vhost(c.path("vhost")); !exists {
		return noVhost()
	}
	v, err := decodeAny(b["value"])
	if err != nil {
		return err
	}
	commands, err := components[shovel.Kind].commands(c, v)
	if err != nil {
		return err
	}
	put := commands[0].(meta.PutParameter)
	if err := c.checkLocalVhosts(&put.Parameter); err != nil {
		return err
	}
	return c.previewShovelCommand(put)
}

// previewShovelDeletion handles POST /api/preview/shovels/{vhost}/{name}/deletion.
func previewShovelDeletion(c *call) error {
	return c.previewShovelCommand(meta.DeleteParameter{Vhost: c.path("vhost"), Component: shovel.Kind, Name: c.path("name")})
}

// previewShovelPause handles POST /api/preview/shovels/{vhost}/{name}/pause.
func previewShovelPause(c *call) error {
	return c.previewShovelCommand(meta.PauseShovel{Vhost: c.path("vhost"), Name: c.path("name"), Paused: true})
}

func (c *call) previewShovelCommand(command meta.Command) error {
	trial, err := c.try(command)
	if err != nil {
		return err
	}
	return c.previewChange(preview.Change{Trial: trial, Vhosts: []string{c.path("vhost")}})
}
