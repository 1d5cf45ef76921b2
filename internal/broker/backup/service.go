package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/sessions/retained"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// Host is what a Service needs of the broker.
type Host interface {
	ClusterName() string
	RabbitMQVersion() string
	// Lineage returns the value of meta.LineageParameter, which it creates if necessary.
	Lineage() string
	// StopMoves stops messages from moving between queues, and waits for those on their way. ResumeMoves follows,
	// also after an error.
	StopMoves(ctx context.Context) error
	ResumeMoves()
	// Moves returns a number that grows whenever a message may have moved.
	Moves() uint64
	// Queues returns the queues of this node that a backup includes.
	Queues() []Queue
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
	run   string // tells this run of the broker from every other
}

// New returns the service of a node.
func New(node *peer.Node, host Host, s *store.Store, table Table) *Service {
	return &Service{node, host, s, table, rand.Text()}
}

// Serve offers the service to the other nodes.
func (b *Service) Serve() {
	b.node.Handle(serviceBackup, b.serveBackup)
}

// Options says what an archive has.
type Options struct {
	Vhost     string           // only this virtual host; "" means the whole cluster
	Partial   bool             // list the messages on nodes that are down as missing, instead of failing
	StateOnly bool             // leave out the messages of queues and streams
	Increment *archive.Request // only what a standby lacks; see WriteIncrement
}

// limitsGate reports whether an attempt reopens the gate after gateLimit. A backup must succeed also where the nodes always
// need longer, so it gives the limit up after a while. A standby decides that for itself, from its earlier rounds.
func (o *Options) limitsGate(sinceFirstAttempt time.Duration) bool {
	if o.Increment != nil {
		return !o.Increment.HoldGate
	}
	return sinceFirstAttempt < limitedAttempts
}

// Write writes an archive. If messages are on a node that is down, it fails with peer.ErrUnavailable before it writes
// anything, unless the archive may be partial.
func (b *Service) Write(ctx context.Context, w io.Writer, o Options) error {
	return b.write(ctx, w, o, failoverWait)
}

// write repeats the attempt to take the snapshots for at most the given time, and then writes the archive.
func (b *Service) write(ctx context.Context, w io.Writer, o Options, wait time.Duration) error {
	for began := time.Now(); ; {
		k := &attempt{Service: b, request: request{Options: o}}
		k.Limited = o.limitsGate(time.Since(began))
		k.ctx, k.close = context.WithCancel(ctx)
		retry, err := k.prepare()
		retry = retry && (time.Since(began) < wait || (k.Limited && errors.Is(err, errMoved))) // until an attempt had no limit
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
