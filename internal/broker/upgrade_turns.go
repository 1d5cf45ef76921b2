package broker

import (
	"fmt"
	"strings"

	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/rollback"
	"amqpd/internal/policy"
)

// checkTurnsAreOn refuses a policy or a new queue that asks for a delivery rate or for turns, while an unfinished upgrade keeps those
// off. The node's own changes are exempt, so that a node can start with its definitions file. Such settings wait for the end of the upgrade.
func (b *Broker) checkTurnsAreOn(who Actor, c meta.Command) error {
	if who == nodeActor {
		return nil
	}
	why := b.WhyTurnsAreOff()
	if why == "" {
		return nil
	}
	for _, c := range defs.Flatten(c, nil) {
		setting := newTurnSetting(b.state.View(), c)
		if setting != "" {
			return &meta.Error{Err: meta.ErrInvalid, Why: setting + " cannot be used yet, because " + why}
		}
	}
	return nil
}

// WhyTurnsAreOff says why queues do not obey delivery rates and fair-by yet, and what to do. It returns "" if no upgrade is in the way.
func (b *Broker) WhyTurnsAreOff() string { return b.whyOff(peer.FeatureTurns) }

// whyOff says how an unfinished upgrade keeps a feature off, or returns "".
func (b *Broker) whyOff(f peer.Feature) string {
	if b.node.UpgradeIsFinal() {
		return ""
	}
	if b.cluster != nil {
		old := b.node.Lacking(f)
		if old != nil {
			return fmt.Sprintf("nodes still run %s: upgrade %s", rollback.Release, strings.Join(old, ", "))
		}
	}
	if b.node.Holds(f) {
		return fmt.Sprintf("the upgrade from %s is held: run amqpd ctl finalize_upgrade", rollback.Release)
	}
	return ""
}

// newTurnSetting returns the name of a policy key or an argument from policy.TurnKeys that a command would set, or "".
func newTurnSetting(view *meta.View, c meta.Command) string {
	for _, key := range policy.TurnKeys {
		switch c := c.(type) {
		case meta.PutPolicy:
			if c.Policy.Definition[key] != nil {
				return key
			}
		case meta.PutQueue:
			_, asks := c.Queue.Arguments.Get("x-" + key)
			_, exists := view.Queue(c.Queue.Vhost, c.Queue.Name)
			if asks && !exists {
				return "x-" + key
			}
		}
	}
	return ""
}
