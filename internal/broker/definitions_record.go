package broker

import (
	"context"
	"time"

	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster/meta"
)

// record commits a change to the cluster's own records, from which nothing follows. It bypasses the audit log, because
// no one changed a definition. A single node does not wait for its disk.
func (b *Broker) record(ctx context.Context, timeout time.Duration, c meta.Command) error {
	if b.cluster == nil {
		b.definitions.Lock()
		defer b.definitions.Unlock()
		_, _, err := b.decide(c)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	e := defs.Entry{Command: c}
	_, err := b.cluster.Propose(ctx, e.Encode())
	return err
}
