package broker

import (
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// checkPausesAreOn refuses to pause a shovel during an unfinished upgrade, because the last release would run the shovel.
func (b *Broker) checkPausesAreOn(c meta.Command) error {
	why := b.whyOff(peer.FeatureShovelPause)
	if why == "" {
		return nil
	}
	for _, c := range defs.Flatten(c, nil) {
		if _, pauses := c.(meta.PauseShovel); pauses {
			return &meta.Error{Err: meta.ErrInvalid, Why: "shovels cannot be paused yet, because " + why}
		}
	}
	return nil
}
