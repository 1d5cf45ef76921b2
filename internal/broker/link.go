package broker

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/match"
	"amqpd/internal/broker/linkrunner"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// A link is a client that the node runs by itself, such as a shovel. Package linkrunner decides when and where.
type (
	// LinkKind describes one kind of link to Broker.RunLinks.
	LinkKind = linkrunner.LinkKind
	// LinkDefinitions is what the links of a virtual host are derived from.
	LinkDefinitions = linkrunner.LinkDefinitions
	// LinkSpec is a link that should run.
	LinkSpec = linkrunner.LinkSpec
	// LinkRun is one run of a link on this node.
	LinkRun = linkrunner.LinkRun
	// LinkStatus describes a link.
	LinkStatus = linkrunner.LinkStatus
	// LinkPause says whether the links of a parameter are to be paused.
	LinkPause = linkrunner.LinkPause
)

// The states that the broker gives a link.
const (
	LinkStarting = linkrunner.LinkStarting // until it reports another, also while it waits for a node
	LinkPaused   = linkrunner.LinkPaused   // it waits for the end of a restore, or for the operator
)

// ErrLinkRemoved is the cause of a link's end when its definition is gone.
var ErrLinkRemoved = linkrunner.ErrLinkRemoved

// LocalVhosts returns the virtual hosts of this cluster that a link's parameter enters without a password.
func LocalVhosts(p *meta.Parameter) []string { return linkrunner.LocalVhosts(p) }

// CheckLinkParameter returns why the link of a parameter may not run, or nil.
func CheckLinkParameter(view *meta.View, p *meta.Parameter) error {
	return linkrunner.CheckLinkParameter(view, p)
}

// jobHost implements linkrunner.Host.
type jobHost struct{ *Broker }

func (h jobHost) Lock()         { h.definitions.Lock() }
func (h jobHost) Unlock()       { h.definitions.Unlock() }
func (h jobHost) MayMove() bool { return h.moves.IsOpen() }

func (h jobHost) Record(ctx context.Context, timeout time.Duration, c meta.Command) error {
	return h.record(ctx, timeout, c)
}

// LinkOrphan is a queue that no link needs any more.
type LinkOrphan = linkrunner.Orphan

func (h jobHost) DeleteOrphans(view *meta.View, orphans []LinkOrphan) {
	ids := map[bool][]uint64{}
	for _, o := range orphans {
		if !o.NotYet {
			ids[o.IfEmpty] = append(ids[o.IfEmpty], o.ID)
		}
	}
	for ifEmpty, some := range ids {
		when := condition{ifEmpty: ifEmpty, ifUnheld: ifEmpty, parametersOf: view, reason: undelivered.LinkRemoved}
		h.workers.deletions.Add(func(t *batch) { t.tryToDelete(some, when) })
	}
}

func (h jobHost) Policies(view *meta.View, vhost string) (*policy.Matcher, bool) {
	v := h.vhost(vhost)
	if _, exists := view.Vhost(vhost); !exists || v == nil {
		return nil, false
	}
	ps := v.policies.Load()
	if ps.Sum != view.PoliciesSum(vhost) {
		ps = match.Compile(ps, h.Generation(), view, vhost)
	}
	return ps.Ordinary, true
}

func (b *Broker) applyAs(who Actor) linkrunner.Apply {
	return func(c meta.Command) error { return b.ApplyFor(who, c) }
}

// isLink reports whether a client is a shovel or a federation link, of amqpd or of RabbitMQ. Both name their
// connections alike. The name grants nothing that a client could not get by editing and publishing messages itself.
func isLink(properties amqp.Table) bool {
	v, _ := properties.Get("connection_name")
	name, _ := v.Str()
	return IsLinkName(name)
}

// IsLinkName reports whether a client has named its connection as a shovel or a federation link does.
func IsLinkName(name string) bool {
	return strings.HasPrefix(name, "Shovel ") || strings.HasPrefix(name, "Federation link")
}

// RunLinks runs the links of a kind until the broker stops. Every node of a cluster must call it with
// the same kinds, after Open.
func (b *Broker) RunLinks(kind LinkKind) { b.runner.Add(kind) }

// LocalLinks returns the statuses of the links that run on this node, in no order.
func (b *Broker) LocalLinks() []LinkStatus { return b.runner.Local() }

// Links returns the statuses of the links of all nodes, sorted by virtual host, kind and name. Each
// defined link has one, whether or not it runs, and a static link has one for each node that has it. The
// maps in them must not be modified.
func (b *Broker) Links() []LinkStatus { return b.runner.All() }

// RestartLink ends the run of a link that Links has listed, which then starts again. A link that no node
// runs is about to start anyway. One that a restore has left paused is resumed, with the others of its parameter.
// An error means that its node or the cluster did not answer.
func (b *Broker) RestartLink(who Actor, s LinkStatus) error {
	if err := b.runner.Restart(b.applyAs(who), s); err != nil {
		return err
	}
	b.Audit(AuditEvent{Actor: who, Action: "link.restart", Vhost: s.Vhost, Object: s.Name, Detail: "kind=" + s.Kind})
	return nil
}

// PauseShovel pauses a dynamic shovel, or resumes it. The shovel closes its connections soon afterwards.
func (b *Broker) PauseShovel(who Actor, shovel *meta.Parameter, paused bool) error {
	return b.runner.Pause(b.applyAs(who), shovel, paused)
}

// BeginRestore pauses all links of the cluster, and waits until they have closed their connections. unfinished
// says that an earlier restore had paused them.
func (b *Broker) BeginRestore(ctx context.Context, who Actor) (unfinished bool, err error) {
	return b.runner.BeginRestore(ctx, b.applyAs(who))
}

// EndRestore undoes BeginRestore, after it has paused or resumed the links of some parameters.
func (b *Broker) EndRestore(who Actor, pauses []LinkPause) error {
	others := slices.ContainsFunc(b.state.View().Holds(), func(h meta.Hold) bool { return h.Queue == "" })
	if others { // the restore of another virtual host still needs the pause
		return b.runner.SetPauses(b.applyAs(who), pauses)
	}
	return b.runner.EndRestore(b.applyAs(who), pauses)
}

// ResumeLinks starts all links that a restore has paused. That gives up the unfinished restores, whose links could not run otherwise.
func (b *Broker) ResumeLinks(who Actor) error {
	err := b.GiveUpRestores(who)
	if err != nil {
		return err
	}
	return b.runner.Resume(b.applyAs(who))
}

// SetLinkPositions stores positions by their names, as an archive has them.
func (b *Broker) SetLinkPositions(positions map[string]json.RawMessage) error {
	return b.runner.SetPositions(positions)
}

// PutCheckedParameter stores a parameter. The caller must have checked that who may enter all its LocalVhosts.
// Its links start even if a restore has left them paused.
func (b *Broker) PutCheckedParameter(who Actor, p meta.Parameter) error {
	return b.runner.PutChecked(b.applyAs(who), p)
}

// AllowsRemoteBacklogs reports whether a shovel may begin to keep its backlog in a durable queue of another broker. The last
// release would not read that queue, which would then fill unnoticed.
func (b *Broker) AllowsRemoteBacklogs() bool { return b.node.Allows(peer.FeatureRemoteBacklogs) }
