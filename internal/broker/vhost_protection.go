package broker

import (
	"log/slog"
	"slices"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// protectionUnavailable is the reason for refusing meta.ProtectVhost, which an earlier release cannot
// apply.
const protectionUnavailable = "virtual hosts cannot be protected from deletion until all nodes are upgraded"

// checkProtection returns an error if c is a meta.ProtectVhost that some member could not apply.
func (b *Broker) checkProtection(c meta.Command) error {
	protect, is := c.(meta.ProtectVhost)
	if !is || b.node.Allows(peer.FeatureRabbitMQ4) {
		return nil
	}
	return &meta.Error{Err: meta.ErrInvalid, Kind: "vhost", Name: protect.Name, Why: protectionUnavailable}
}

// withoutRefusedProtection drops the commands of an import that checkProtection would refuse. A
// definitions file that loaded before an upgrade must not keep the first upgraded node from starting.
func (b *Broker) withoutRefusedProtection(commands []meta.Command) []meta.Command {
	return slices.DeleteFunc(commands, func(c meta.Command) bool {
		err := b.checkProtection(c)
		if err != nil {
			b.log.Warn("definitions: left out", slog.String("object", "protection of vhost '"+meta.Describe(c).Vhost+"'"), slog.Any("why", err))
		}
		return err != nil
	})
}
