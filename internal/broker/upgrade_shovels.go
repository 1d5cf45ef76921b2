package broker

import (
	"amqpd/internal/amqpclient"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// WhyHTTPShovelsAreOff is like WhyTurnsAreOff, for shovels with an HTTP destination.
func (b *Broker) WhyHTTPShovelsAreOff() string { return b.whyOff(peer.FeatureHTTPShovels) }

// checkHTTPShovelsAreOn refuses an HTTP shovel during an unfinished upgrade. One in the node's definitions file waits for the upgrade's end.
func (b *Broker) checkHTTPShovelsAreOn(who Actor, c meta.Command) error {
	why := b.WhyHTTPShovelsAreOff()
	if why == "" || who == nodeActor {
		return nil
	}
	for _, c := range defs.Flatten(c, nil) {
		put, is := c.(meta.PutParameter)
		if is && amqpclient.PostsToEndpoint(put.Parameter.Value) {
			return &meta.Error{Err: meta.ErrInvalid, Why: "HTTP shovels cannot be used yet, because " + why}
		}
	}
	return nil
}
