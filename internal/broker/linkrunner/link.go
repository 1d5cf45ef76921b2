package linkrunner

import (
	"context"
	"errors"
	"sync"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// LinkKind describes one kind of link to Broker.RunLinks.
type LinkKind struct {
	Name string
	// Derive lists the links that a virtual host should have. It is called again after parameters,
	// policies or other settings have changed. It must give the same result on every node, and must not
	// call Broker.Links.
	Derive func(d LinkDefinitions) []LinkSpec
	// PerExchange and PerQueue also call Derive when exchanges or queues are created or deleted.
	PerExchange, PerQueue bool
	// Static lists links from this node's configuration. They run here, whatever other nodes run.
	Static []LinkSpec
	// Run runs a link until ctx ends, and returns once it has closed its connections. It reconnects by
	// itself. If it returns earlier, the link keeps its status until it is changed or restarted.
	// context.Cause(ctx) is ErrLinkRemoved if the link is no longer defined.
	Run func(ctx context.Context, l *LinkRun)
	// Rest, unless nil, is called in place of Run for a link that is paused. It moves no messages, and can clean up
	// if the link is removed during the pause.
	Rest func(ctx context.Context, l *LinkRun)
	// Continue, unless nil, adds to s what the link had counted before an operator paused or resumed it.
	Continue func(s, earlier *LinkStatus)
	// Orphans, unless nil, returns the queues that links of this kind have declared for themselves, and that
	// none of those now defined uses. They are deleted.
	Orphans func(view *meta.View, defined []LinkSpec) []Orphan
}

// LinkDefinitions is what the links of a virtual host are derived from.
type LinkDefinitions struct {
	Vhost    string
	View     *meta.View
	Policies *policy.Matcher // the policies of Vhost in View, without operator policies
}

// LinkSpec is a link that should run.
type LinkSpec struct {
	Vhost   string            // only for static links; set by the broker for the others
	Name    string            // unique within its kind and virtual host
	Version string            // the link restarts when this changes; it is never shown or sent
	Queue   string            // a queue in Vhost whose leader is the best node for the link, or ""
	Pinned  bool              // the link runs on the leader of Queue and nowhere else, without a lease
	Details map[string]string // the first LinkStatus.Details; no secrets
	Config  any               // for LinkKind.Run
	// Parameter is the shovel or upstream that the link is derived from, and paused with. It may be nil.
	Parameter *meta.Parameter
	// Exclusive says that messages would be lost with the link's connections. Without a lease it then only pauses.
	// It stays on a node that is drained or silent, and moves when that stops or is gone.
	Exclusive bool
}

// ErrLinkRemoved is the cause of a link's end when its definition is gone.
var ErrLinkRemoved = errors.New("the link is no longer defined")

// The other causes of a link's end.
var (
	errLinkChanged  = errors.New("the link was changed or restarted")
	errLinkToggled  = errors.New("an operator has paused or resumed the link")
	errLinkMoved    = errors.New("the link moves to another node")
	errLinkNoLease  = errors.New("this node has lost contact with its cluster")
	errLinkShutdown = errors.New("the node stops")
)

// linkGatePause is the time between two checks of LinkRun.Gate while the node has no lease.
const linkGatePause = 50 * time.Millisecond

// LinkRun is one run of a link on this node, in one epoch. Its methods are safe for concurrent use.
type LinkRun struct {
	LinkSpec
	Epoch uint64 // differs from that of every earlier run of the link since the node started

	runner  *Runner
	kind    *LinkKind
	earlier *LinkStatus // the last status of the run that a pause or a resume has ended, or nil
	key     linkKey
	record  meta.Link // zero if the link needs no owner
	pause   error     // why the run does nothing, or nil
	ctx     context.Context
	end     context.CancelCauseFunc
	urgent  context.Context // see Urgent
	hurry   context.CancelFunc

	mu       sync.Mutex
	status   LinkStatus        // guarded by mu
	describe func(*LinkStatus) // guarded by mu
	returned bool              // guarded by mu: LinkKind.Run has returned
}

// Leased reports whether the link may publish now, because no other node can be running it.
func (l *LinkRun) Leased() bool {
	// The lease comes first: with it, the view has any fence of this process and what followed from it.
	return l.record.Epoch == 0 || l.runner.node.HoldsLease() && l.runner.node.View().Owns(l.record)
}

// Urgent is closed when the run has been ended and more than the link itself waits for the run to return: the node's stop, the link's
// next owner, a restore or the closing of the cluster. After an operator's pause, change or deletion, a run may otherwise take its time.
func (l *LinkRun) Urgent() <-chan struct{} { return l.urgent.Done() }

// MayAcknowledge reports whether the link may remove from its source what its destination has confirmed so far.
// During a backup's snapshots it may not, or a message could be in the snapshot of neither.
func (l *LinkRun) MayAcknowledge() bool { return l.runner.host.MayMove() }

// Gate waits until the link is Leased, or ctx ends. A run that was ended keeps its link until it returns, so
// with a context of its own it can still clean up.
func (l *LinkRun) Gate(ctx context.Context) error {
	for !l.Leased() {
		select {
		case <-time.After(linkGatePause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// SetState reports the link's state, unless that is "". err, unless nil, becomes its last error and must
// hold no password.
func (l *LinkRun) SetState(state string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if state != "" && state != l.status.State {
		l.status.State, l.status.Since = state, now
	}
	if err != nil {
		l.status.Error, l.status.ErrorAt = err.Error(), now
	}
}

// Describe sets the function that adds counters and details whenever the link's status is read. f gets
// maps that it may write to, and must not block.
func (l *LinkRun) Describe(f func(*LinkStatus)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.describe = f
}

// Finish deletes p, the parameter that the link was derived from, and ends the run. It fails with
// meta.ErrChanged if the parameter has another value by now or the link has another owner, and with
// meta.ErrNotFound if the parameter is gone. After any other error it may be called again.
func (l *LinkRun) Finish(p *meta.Parameter) error {
	err := l.runner.host.Apply(meta.FinishLink{Link: l.record, Parameter: *p})
	if err == nil {
		l.end(ErrLinkRemoved)
		l.runner.wake()
	}
	return err
}

// isToggled reports whether the run was ended only because an operator has paused or resumed its link.
func (l *LinkRun) isToggled() bool { return errors.Is(context.Cause(l.ctx), errLinkToggled) }

// over reports whether the run was ended and has returned.
func (l *LinkRun) over() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.returned && l.ctx.Err() != nil
}
