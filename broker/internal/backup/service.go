package backup

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/retained"
	"amqpd/cluster/meta"
	"amqpd/internal/archive"
	"amqpd/store"
)

// Host is what a Service needs of the broker.
type Host interface {
	ClusterName() string
	RabbitMQVersion() string
	// StopMoves stops messages from moving between queues, and waits for those on their way. ResumeMoves follows,
	// also after an error.
	StopMoves(ctx context.Context) error
	ResumeMoves()
	// Snapshots returns all messages of the node. Moves are stopped.
	Snapshots() []Snapshot
}

// Table is the part of *retained.Table that a backup reads. The methods are documented there.
type Table interface {
	HeldElsewhere() bool
	List(view *meta.View, manifest *archive.Manifest) []retained.Part
	Write(w *archive.Writer, parts []retained.Part) error
}

// Service takes backups, and takes part in those of other nodes.
type Service struct {
	node  *peer.Node
	host  Host
	store *store.Store
	table Table
}

// New returns the service of a node.
func New(node *peer.Node, host Host, s *store.Store, table Table) *Service {
	return &Service{node, host, s, table}
}

// Serve offers the service to the other nodes.
func (b *Service) Serve() { b.node.Handle(serviceBackup, b.serveBackup) }

// Options says what an archive has.
type Options struct {
	Vhost     string // only this virtual host; "" means the whole cluster
	Partial   bool   // list the messages on nodes that are down as missing, instead of failing
	StateOnly bool   // leave out the messages of queues and streams
}

// Write writes an archive. If messages are on a node that is down, it fails with peer.ErrUnavailable before it writes
// anything, unless the archive may be partial.
func (b *Service) Write(ctx context.Context, w io.Writer, o Options) error {
	if err := b.Check(); err != nil {
		return err
	}
	for deadline := time.Now().Add(failoverWait); ; {
		k := &attempt{Service: b, Options: o}
		k.ctx, k.close = context.WithCancel(ctx)
		retry, err := k.prepare()
		retry = retry && time.Now().Before(deadline)
		if err == nil || (o.Partial && !retry && errors.Is(err, errMissing)) {
			err := k.write(w)
			k.close()
			return err
		}
		k.close()
		if !retry {
			return peer.Unavailable(err.Error())
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Check returns a peer.ErrUnavailable while a node is of a release that has no backups.
func (b *Service) Check() error {
	if b.node.Allows(peer.FeatureBackup) {
		return nil
	}
	old := b.node.Lacking(peer.FeatureBackup)
	return peer.Unavailable("backup and restore need all nodes to be upgraded; not yet upgraded: " + strings.Join(old, ", "))
}
