package broker

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"amqpd/internal/api/audit"
	"amqpd/internal/api/statekinds"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/declare/seed"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/peers/replicarepair"
	"amqpd/internal/broker/queues/recenthistory"
	"amqpd/internal/broker/stats/diskuse"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/rollback"
	"amqpd/store"
)

// Cluster is the part of *cluster.Node that a broker uses. The methods are documented there.
type Cluster interface {
	peer.Cluster

	Registered(ctx context.Context) error
	Serve(ctx context.Context) error
	Propose(ctx context.Context, entry []byte) (any, error)
	Status() cluster.Status
	Leased() bool
	Outage() *cluster.Outage
	Tell(news []byte) error
	Forget(ctx context.Context, id string) error
	Drain(ctx context.Context) error
	Resign(ctx context.Context) error
	Close() error
	Visit(ctx context.Context, service string) (net.Conn, error)
}

// peers holds a cluster member's state about the other nodes.
type peers struct {
	mayHaveLostData bool        // see dataLossKey; set before the node registers
	outdated        bool        // the data directory is older than the previous process; likewise
	paused          atomic.Bool // see pauseMinority; set under registry.mu

	predecessor atomic.Pointer[meta.Node] // the node whose name this one took; see cluster_lost.go

	moves    atomic.Uint64             // how often a queue has changed its node
	fencedAt atomic.Pointer[time.Time] // when this process last applied its own fence, or nil

	forwarders forwarders
	arrivals   peer.Arrivals
	uploads    uploads
	lateAcks   confirm.LateAcks
	relays     relays
	ownRelays  peer.OwnRelays

	noHistoryFrom recenthistory.Failures
}

// Cluster returns the node's cluster, or nil for a single node. Other packages may handle any service
// name that this package does not use.
func (b *Broker) Cluster() Cluster { return b.cluster }

// Membership returns the ID of the node's cluster and the number of other members. The ID is "" for a
// single node.
func (b *Broker) Membership() (cluster string, others int) {
	if b.cluster == nil {
		return "", 0
	}
	return b.cluster.Status().Cluster, len(b.cluster.Members()) - 1
}

// IsMember reports whether the data directory of a stopped node belongs to a cluster member.
func IsMember(dataDir string) (bool, error) {
	member, _, err := cluster.Belongs(disk.SystemFS{}, filepath.Join(dataDir, consensusName))
	return member, err
}

// Yield hands this node's Raft leadership and vote to other members before a stop, so that they keep a
// majority without it. If ctx ends first, they may have to wait for this node to return.
func (b *Broker) Yield(ctx context.Context) error {
	if b.cluster == nil {
		return nil
	}
	return b.cluster.Drain(ctx)
}

// Resign gives up this node's Raft vote before the node stops for good, so that the stop cannot cost the other members
// their majority.
func (b *Broker) Resign(ctx context.Context) error {
	if b.cluster == nil {
		return nil
	}
	return b.cluster.Resign(ctx)
}

// Join adds the node to a cluster, like cluster.Start. The broker fills in the parts of the Config
// that it knows, and the function adds the rest.
type Join func(cluster.Config) (Cluster, error)

// join adds the node to its cluster. It returns once the node has applied all committed changes and
// the other nodes know that it is up. No stored message is dropped before then, because its queue may
// be defined by a later Raft entry. After an error the broker must be stopped.
func (b *Broker) join() error {
	own := meta.New()
	if err := b.loadLocalDefinitions(own); err != nil {
		return err
	}
	if err := b.renewIdentity(own.View()); err != nil {
		return err
	}
	if b.store.Unclean() && b.initial.Sync != store.SyncAlways && !b.peers.mayHaveLostData { // persist this, because the next start may look clean
		b.peers.mayHaveLostData = true
		b.awaitDurable(b.store.WriteDefinitions([]store.Change{markDataLoss}))
	}
	b.mirrors.recoverNumbers()
	grown, err := b.hasUserData(own.View())
	if err != nil {
		return err
	}
	var process [8]byte
	_, _ = rand.Read(process[:])
	a := &raftAgreement{b: b, process: binary.BigEndian.Uint64(process[:]), waiting: map[uint64]*pendingProposal{}}
	b.definitions.agreement = a
	config := b.clusterConfig()
	config.Grown, config.First, config.Machine = grown, func(w io.Writer) error { return b.bootstrap(own, w) }, a
	node, err := b.initial.Join(config)
	if err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	b.cluster = node
	b.node.Join(node)
	b.timebase.Serve()
	if err := b.startMember(a); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	b.node.BeginServing()
	b.node.ReadFeatures()
	b.node.LogGenerations(b.Generation())
	b.readPeerAlarms()
	b.serveNodes()
	replicarepair.RecordZones(b.state.View(), b.cluster.Members(), "", b.maintain) // before the first client declares a queue
	b.life.background.Go((&clusterMonitor{b: b}).run)
	b.life.background.Go(b.watchDelayed)
	b.life.background.Go(b.streams.reading.Watch)
	if b.initial.PauseMinority {
		b.life.background.Go(b.pauseMinority)
	}
	return nil
}

// clusterConfig returns the node's identity and its callbacks for package cluster.
func (b *Broker) clusterConfig() cluster.Config {
	around, mark := memberWatch{b: b}, b.store.Began()
	return cluster.Config{
		ID: b.node.ID(), Name: b.initial.NodeName, Version: b.Version(), Dir: b.consensusDir(), Log: b.log, Fatal: b.initial.Fatal,
		Features:     append(peer.FeaturesIn(b.Generation()), replicarepair.TagFeatures(b.initial.NodeTags)...),
		MoreFeatures: upgradeStart{b}.features, Failover: b.failover(),
		Oldest:   cluster.Oldest{Release: rollback.Release, Feature: peer.LastRelease},
		Required: b.node.RequiredFeatures,
		Departed: func(id string) bool { return b.state.View().Departed(id) },
		Register: func(process uint64) []byte {
			c := meta.RegisterNode{ID: b.node.ID(), Name: b.initial.NodeName, Process: process, Witness: b.initial.Witness, Lost: b.peers.mayHaveLostData}
			e := defs.Entry{Command: c}
			if b.peers.outdated {
				e.Command = meta.RegisterOutdated{RegisterNode: c}
			}
			return e.Encode()
		},
		Found: uint64(mark), Forked: b.mirrors.noteFork, Forced: b.state.ForceBoot,
		UsedEra: func() uint64 { return meta.Era(b.state.View().LastID()) },
		Durable: func() uint64 {
			// On a full disk, keep the remaining Raft log space for commands that free space. Nothing
			// is published meanwhile.
			if Alarm(b.alarms.Active())&AlarmDisk == 0 {
				mark = b.store.Durable()
			}
			return uint64(mark)
		},
		Restored: func() { b.peers.mayHaveLostData, b.peers.outdated = true, true },
		Fence: func(id string, process uint64) []byte {
			e := defs.Entry{Command: meta.FenceNode{ID: id, Process: process}}
			return e.Encode()
		},
		Changed: func() {
			if b.node.Serving() {
				b.node.ReadFeatures()
				b.node.LogGenerations(b.Generation())
				b.readPeerAlarms()
				around.update(b.cluster.Members())
			}
		},
	}
}

// startMember registers the node and starts the queues and exchanges that the cluster's definitions
// place on it.
func (b *Broker) startMember(a *raftAgreement) error {
	if err := b.awaitRegistered(); err != nil {
		return err
	}
	upgradeStart{b}.member()
	b.timebase.Join()
	err := recordLostWrites(b)
	if err != nil {
		return err
	}
	if err := b.table.ReadRecord(b.peers.outdated); err != nil {
		return err
	}
	if err := b.recordPredecessor(); err != nil {
		return err
	}
	if err := b.recoverUndefined(); err != nil {
		return err
	}
	if err := b.mirrors.setAsideForked(); err != nil {
		return err
	}
	b.node.ReadFeatures()
	if err := b.dropTransientExchanges(); err != nil {
		return err
	}
	b.definitions.Lock()
	b.startAll()
	a.started = true
	b.mirrors.start()
	b.definitions.Unlock()
	if err := b.mirrors.skipRestoredEpochs(); err != nil {
		return err
	}
	if err := b.mirrors.reportLosses(); err != nil {
		return err
	}
	if err := b.dropLocalDefinitions(); err != nil {
		return err
	}
	return b.cluster.Serve(context.Background())
}

// serveNodes registers the services that other nodes call.
func (b *Broker) serveNodes() {
	b.node.Handle(serviceMirror, b.mirrors.serve)
	b.node.Handle(serviceForward, b.serveForward)
	b.node.Handle(serviceUpload, b.serveUpload)
	b.backups.Serve()
	b.comparisons.Serve()
	b.table.Serve()
	b.bin.Serve()
	peer.Answer(b.node, serviceSearch, searchTimeout, b.searchHere)
	b.clients.Serve()
	b.tenants.Serve()
	diskuse.Serve(b.node, b.localDiskUse)
	b.node.HandleShared(serviceRelay, b.serveRelay)
	replicarepair.Serve(b.node, healHost{b})
	peer.Answer(b.node, serviceMoveLeaders, moveLeadersTimeout, b.moveLeaders)
	peer.Answer(b.node, serviceCounts, lettersAskTimeout, func(r countsRequest) queueCounts { return r.answer(b) })
	b.channels.Serve(b.openLocally)
	peer.Answer(b.node, serviceMessage, repairTimeout, b.mirrors.message)
	peer.Answer(b.node, serviceSurplus, repairTimeout, b.mirrors.surplus)
	peer.Answer(b.node, serviceTakeover, takeoverTimeout, b.answerTakeover)
	peer.Answer(b.node, serviceLastTerms, takeoverTimeout, b.takeLastTerms)
	peer.Answer(b.node, serviceUnroutable, unroutableTimeout, b.localUnroutable)
	peer.Answer(b.node, serviceUnmatched, unmatchedTimeout, b.localUnmatched)
	peer.Answer(b.node, serviceQueueClients, queueClientsTimeout, b.QueueClients)
	b.traces.Serve()
	peer.Answer(b.node, serviceConsumed, consumedTimeout, b.noteConsumed)
	peer.Answer(b.node, serviceRenewed, consumedTimeout, b.noteRenewed)
	peer.Answer(b.node, serviceDelayed, delayedCountTimeout, b.countDelayed)
	b.streams.reading.Serve()
	peer.Answer(b.node, serviceQuery, 2*queryAttempt, b.answerQuery)
	peer.Answer(b.node, serviceEndProducer, endProducerTimeout, b.endProducer)
	peer.Answer(b.node, serviceStreamReplica, streamReplicaTimeout, b.ownReplica)
	peer.Answer(b.node, serviceAges, time.Second, b.stats.ages.Answer)
	peer.Answer(b.node, serviceFairKeys, fairKeysTimeout, b.localLargestKeys)
	b.runner.Serve()
	peer.Answer(b.node, serviceClosed, closeAskTimeout, b.entrance.unfinished)
	peer.Answer(b.node, serviceHeld, closeAskTimeout, b.holds.unfinished)
	peer.Answer(b.node, recenthistory.Service, recenthistory.Timeout, b.localHistory)
}

// dataLossKey is a node-local definition. It means that the node may have lost data that it
// acknowledged, through disk damage or a machine crash before a sync, and has not yet told the
// cluster. dropLocalDefinitions removes it.
const dataLossKey = "lacks"

// markDataLoss is the change that sets dataLossKey.
var markDataLoss = store.Change{Key: dataLossKey, Value: []byte{1}}

// awaitRegistered waits until the node is a cluster member, for at most Options.JoinPatience.
func (b *Broker) awaitRegistered() error {
	ctx := context.Background()
	if b.initial.JoinPatience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.initial.JoinPatience)
		defer cancel()
	}
	return b.cluster.Registered(ctx)
}

// createsQueue reports whether c declares a queue that does not exist yet.
func (b *Broker) createsQueue(c meta.Command) bool {
	put, declares := c.(meta.PutQueue)
	if !declares {
		return false
	}
	_, exists := b.state.View().Queue(put.Queue.Vhost, put.Queue.Name)
	return !exists
}

// bootstrap writes the initial definitions of a new cluster: those that this node had as a single
// node, or else the defaults of a first start.
func (b *Broker) bootstrap(own *meta.State, w io.Writer) error {
	if seed.IsNew(own.View()) {
		c, err := b.firstStart()
		if err == nil {
			c, err = b.withVhostDefaults(own.View(), c)
		}
		if err != nil {
			return err
		}
		result, err := own.Apply(c)
		if err != nil {
			return fmt.Errorf("first start: %w", err)
		}
		b.auditChange(firstStartActor, c, own.View(), &result, &followUp{})
		b.logFirstStart(own.View())
	}
	return defs.WriteSnapshot(w, own.View())
}

// queueByID returns the queue with the given ID, or nil.
func (b *Broker) queueByID(id uint64) *queueRef {
	d, ok := b.state.View().QueueByID(id)
	if !ok {
		return nil
	}
	v := b.vhost(d.Vhost)
	if v == nil {
		return nil
	}
	if r := v.queueOf(d); r != nil && r.id == id {
		return r
	}
	// The queue may be changing its name. The definitions do so first, and then the virtual host.
	d, ok = b.state.View().QueueByID(id)
	if !ok || !d.Retired() {
		return nil
	}
	for _, name := range [...]string{d.DeclaredName(), d.Name} {
		if r := v.queue(name); r != nil && r.id == id {
			return r
		}
	}
	return nil
}

// ledQueue returns the queue with the given ID if this node leads it, and otherwise nil.
func (b *Broker) ledQueue(id uint64) *localQueue {
	if r := b.queueByID(id); r != nil {
		return r.here()
	}
	return nil
}

// awaitQueue is queueByID for an ID from another node. If the queue is unknown, this node first
// catches up with the cluster. An error means that it could not.
func (b *Broker) awaitQueue(id uint64) (*queueRef, error) {
	if r := b.queueByID(id); r != nil || id == 0 {
		return r, nil
	}
	if err := b.node.CatchUp(); err != nil {
		return nil, err
	}
	return b.queueByID(id), nil
}

// deleted reports whether a queue has been deleted, after catching up with the cluster.
func (b *Broker) deleted(q *queueRef) bool {
	return b.node.CatchUp() == nil && (q.removed.Load() || b.queueByID(q.id) == nil)
}

// HeldAlone names the kinds of state of which the node with the given ID may have the only replica, apart from those
// in queues and streams, whose placements tell.
func HeldAlone(view *meta.View, node string) (kinds []string) {
	table := view.HoldsTableAlone(node) || view.TableOf(node).Silent
	alone := map[statekinds.HandOver]bool{statekinds.ByDelayQueue: view.HoldsDelayed(node), statekinds.ByTable: table}
	for _, k := range statekinds.Kinds {
		if alone[k.Holder.HandOver] {
			kinds = append(kinds, k.Name)
		}
	}
	return kinds
}

// Forget permanently removes a node that is down from the cluster. It fails with an error of package
// meta if that node has the last complete replica of a queue or anything that is HeldAlone, unless
// withQueues allows losing them.
func (b *Broker) Forget(ctx context.Context, who Actor, name string, withQueues bool) error {
	n, known := b.state.View().NodeNamed(name)
	id := ""
	if known {
		id = n.ID
		if alone := HeldAlone(b.state.View(), id); len(alone) > 0 && !withQueues {
			if n.Alive {
				return &meta.Error{Err: meta.ErrInUse, Kind: "node", Name: name}
			}
			what, until := "may hold "+strings.Join(alone, " or "), "another node has them"
			if b.state.View().HoldsDelayed(id) {
				what, until = "holds delayed messages", "they are due"
			}
			return &meta.Error{Err: meta.ErrInUse, Kind: "node", Name: name, Why: fmt.Sprintf(
				"node '%s' %s that no other node has: start it and wait until %s", name, what, until)}
		}
		if !n.Alive && !n.Witness {
			err := b.table.RecordLoss(ctx, id) // first, because only members are asked for newer session states
			if err != nil {
				return err
			}
		}
		marks := b.state.View().BypassRemoved(n)
		if err := b.ApplyFor(who, meta.ForgetNode{ID: id, Queues: withQueues}); err != nil {
			return err
		}
		for some := range slices.Chunk(marks, peer.CommandsPerProposal) {
			if err := b.record(context.WithoutCancel(ctx), peer.CommitTimeout, meta.Batch{Commands: some}); err != nil {
				return err
			}
		}
		_ = b.recordDelayed(ctx, id, false) // a leftover record is harmless
		if n.Leaving && !withQueues {
			_ = b.record(ctx, peer.CommitTimeout, meta.RecordDeparture(id)) // without it, the node may rejoin
		}
	} else if b.cluster != nil { // an earlier attempt may have stopped halfway
		members := b.cluster.Members()
		if i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == name }); i >= 0 {
			id = members[i].ID
		}
	}
	if id == "" {
		return &meta.Error{Err: meta.ErrNotFound, Kind: "node", Name: name}
	}
	if err := b.table.RecordRemoval(ctx, id); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peer.CommitTimeout)
	defer cancel()
	if err := b.cluster.Forget(ctx, id); err != nil && !errors.Is(err, cluster.ErrNoMember) {
		return err
	}
	return nil
}

// memberWatch turns changes of the cluster's members into events.
type memberWatch struct {
	b     *Broker
	known map[string]memberState // by node ID
}

type memberState struct {
	name             string
	up, leads, votes bool
	heard            bool
}

// update compares members with their previous states and notifies the watchers. It is called by a
// single goroutine.
func (n *memberWatch) update(members []cluster.Member) {
	now := map[string]memberState{}
	for _, m := range members {
		now[m.ID] = memberState{m.Name, m.Present, m.Leader, m.Voter, m.Heard}
	}
	for id, m := range now {
		action := "changed"
		switch was, known := n.known[id]; {
		case !known:
			action = "created"
		case was == m:
			continue
		}
		n.b.watchers.notify(Event{Kind: "node", Action: action, Name: m.name})
	}
	for id, was := range n.known {
		if _, there := now[id]; !there {
			n.b.watchers.notify(Event{Kind: "node", Action: "deleted", Name: was.name})
		}
	}
	n.known = now
}

// Link describes the traffic between this node and another.
type Link struct {
	Node      string
	Own, Peer string // cluster addresses of the two nodes, as host:port
	cluster.Traffic
}

// links lists the node's connections to the other nodes that are up.
func (b *Broker) links() (list []Link) {
	if b.cluster == nil {
		return nil
	}
	own, with := "", b.cluster.Status().With
	for _, m := range b.cluster.Members() {
		switch {
		case m.Self:
			own = m.Address
		case m.Present:
			list = append(list, Link{Node: m.Name, Peer: m.Address, Traffic: with[m.ID]})
		}
	}
	for i := range list {
		list[i].Own = own
	}
	return list
}

// logMoves logs how the loss or return of a node affects queues. REQUIRES definitions.
func (b *Broker) logMoves(c meta.Command, before *meta.View, r *meta.Result) {
	f, is := defs.FailoverOf(c, before, b.state.View(), r)
	if !is {
		return
	}
	if f.Event != "" {
		b.Audit(AuditEvent{
			Actor: nodeActor, Action: "failover." + f.Event, Object: b.node.NameOf(f.Node), Detail: f.Detail(), Facts: audit.Facts{Queues: f.Queues},
		})
	}
	node, moved, waiting, back := slog.String("node", b.node.NameOf(f.Node)), f.Moved, f.Unavailable, f.Recovered
	if moved > 0 {
		b.log.Info("queues failed over to other nodes", node, slog.Int("queues", moved))
	}
	if waiting > 0 {
		b.log.Warn("queues are unavailable: their node is down and no other has an in-sync replica", node, slog.Int("queues", waiting))
	}
	if back > 0 {
		b.log.Info("queues are available again: their node is back", node, slog.Int("queues", back))
	}
	if n := len(r.Removed.Queues); n > 0 {
		b.log.Info("non-durable queues were deleted because their node went down", node, slog.Int("queues", n))
	}
}
