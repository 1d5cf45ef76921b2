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
	"time"

	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/disk"
	"amqpd/store"
)

// Cluster is what a broker needs of the cluster that it is a part of. A *cluster.Node
// is one; its methods are documented there.
type Cluster interface {
	Registered(ctx context.Context) error
	Serve(ctx context.Context) error
	Propose(ctx context.Context, entry []byte) (any, error)
	Barrier(ctx context.Context) error
	Spread(ctx context.Context)
	Handle(service string, serve func(cluster.Peer, net.Conn))
	Dial(ctx context.Context, id, service string) (net.Conn, error)
	Members() []cluster.Member
	Status() cluster.Status
	Leased() bool
	LeaseUntil() time.Time
	Tell(news []byte) error
	Forget(ctx context.Context, id string) error
	Drain(ctx context.Context) error
	Close() error
	Visit(ctx context.Context, service string) (net.Conn, error)
}

// Cluster is the cluster that the node is a part of, nil where it runs alone. Services
// whose names are not those of this package are free for others to handle.
func (b *Broker) Cluster() Cluster { return b.cluster }

// Membership tells which cluster the node is in, "" where it runs alone, and how many other members
// that has.
func (b *Broker) Membership() (cluster string, others int) {
	if b.cluster == nil {
		return "", 0
	}
	return b.cluster.Status().Cluster, len(b.cluster.Members()) - 1
}

// IsMember reports whether the data directory of a node that does not run is that of a member of a cluster.
func IsMember(dataDir string) (bool, error) {
	member, _, err := cluster.Belongs(disk.SystemFS{}, filepath.Join(dataDir, consensusName))
	return member, err
}

// Yield has other members lead the cluster and vote in place of this node, which is about to stop,
// so that they can decide without it. Where ctx ends first they may have to wait for it.
func (b *Broker) Yield(ctx context.Context) error {
	if b.cluster == nil {
		return nil
	}
	return b.cluster.Drain(ctx)
}

// Join makes a node a part of a cluster, as cluster.Start does; of the config it is given
// what the broker knows.
type Join func(cluster.Config) (Cluster, error)

// join makes the node a part of a cluster and returns when it may serve: it knows all
// that the others have agreed on, and they know that it is there. Nothing that the node's log
// keeps is dropped before, because its queue may be in an entry that is yet to come. After an
// error the broker is to be stopped.
func (b *Broker) join() error {
	own := meta.New()
	if err := b.ownDefinitions(own); err != nil {
		return err
	}
	if err := b.renewIdentity(own.View()); err != nil {
		return err
	}
	if b.store.Unclean() && b.o.Sync != store.SyncAlways && !b.lacks { // the next start may not see it any more
		b.lacks = true
		b.awaitDurable(b.store.WriteDefinitions([]store.Change{lacksNow}))
	}
	b.mirrors.recoverNumbers()
	grown, err := b.grown(own.View())
	if err != nil {
		return err
	}
	var process [8]byte
	_, _ = rand.Read(process[:])
	a := &agreed{b: b, process: binary.BigEndian.Uint64(process[:]), waiting: map[uint64]*pending{}}
	b.agreement = a
	config := b.clusterConfig()
	config.Grown, config.First, config.Machine = grown, func(w io.Writer) error { return b.found(own, w) }, a
	joined, err := b.o.Join(config)
	if err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	b.cluster = joined
	if err := b.takePart(a); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	b.joined.Store(true)
	b.hearAlarms()
	b.serveNodes()
	b.background.Go((&upkeep{b: b}).run)
	if b.o.PauseMinority {
		b.background.Go(b.pauseMinority)
	}
	return nil
}

// clusterConfig is what the node says of itself, and how it hears of others.
func (b *Broker) clusterConfig() cluster.Config {
	around, mark := neighbours{b: b}, b.store.Began()
	return cluster.Config{
		ID: b.id, Name: b.o.NodeName, Version: Version, Dir: b.consensusDir(), Log: b.log, Fatal: b.o.Fatal,
		Register: func(process uint64) []byte {
			e := entry{command: meta.RegisterNode{ID: b.id, Name: b.o.NodeName, Process: process, Witness: b.o.Witness, Lost: b.lacks}}
			return e.encode()
		},
		Found: uint64(mark),
		Durable: func() uint64 {
			// A full disk needs the rest of Raft's log for what makes room, and nothing is published meanwhile.
			if Alarm(b.alarms.active.Load())&AlarmDisk == 0 {
				mark = b.store.Durable()
			}
			return uint64(mark)
		},
		Restored: func() { b.lacks = true },
		Fence: func(id string, process uint64) []byte {
			e := entry{command: meta.FenceNode{ID: id, Process: process}}
			return e.encode()
		},
		Changed: func() {
			if b.joined.Load() {
				b.hearAlarms()
				around.look(b.cluster.Members())
			}
		},
	}
}

// takePart starts what the cluster's definitions have on this node.
func (b *Broker) takePart(a *agreed) error {
	if err := b.awaitRegistered(); err != nil {
		return err
	}
	if err := b.recoverUndefined(); err != nil {
		return err
	}
	b.definitions.Lock()
	b.raise()
	a.raised = true
	b.mirrors.start()
	b.definitions.Unlock()
	if err := b.forgetOwn(); err != nil {
		return err
	}
	return b.cluster.Serve(context.Background())
}

// serveNodes answers what other nodes ask this one for.
func (b *Broker) serveNodes() {
	for service, serve := range map[string]func(cluster.Peer, net.Conn){
		serviceMirror:   b.mirrors.serve,
		serviceForward:  b.takeForwarded,
		serviceRelay:    b.serveRelay,
		serviceCopies:   answering(b, copiesPatience, b.mirrors.ends),
		serviceOpenings: answering(b, openingsPatience, b.openHere),
		serviceMessage:  answering(b, mendPatience, b.mirrors.message),
		serviceHistory:  answering(b, historyPatience, b.historyHere),
	} {
		b.cluster.Handle(service, serve)
	}
}

// lacksKey is the key of a definition of the node's own: it may lack what it has said to have, and is yet
// to register with that. The disk is damaged, or the machine may have ended before the system wrote what was
// not synced. forgetOwn removes it.
const lacksKey = "lacks"

// lacksNow makes that definition.
var lacksNow = store.Change{Key: lacksKey, Value: []byte{1}}

// awaitRegistered returns when the node is a member, or has not become one in time.
func (b *Broker) awaitRegistered() error {
	ctx := context.Background()
	if b.o.JoinPatience > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.o.JoinPatience)
		defer cancel()
	}
	return b.cluster.Registered(ctx)
}

// found writes what a new cluster begins with: what this node had while it was alone,
// or what every broker has at first.
func (b *Broker) found(own *meta.State, w io.Writer) error {
	if isNew(own.View()) {
		c, err := b.first()
		if err != nil {
			return err
		}
		result, err := own.Apply(c)
		if err != nil {
			return fmt.Errorf("first start: %w", err)
		}
		b.auditChange(itself, c, &result)
	}
	return writeDefinitions(w, own.View())
}

// queueByID finds a queue, nil if there is none.
func (b *Broker) queueByID(id uint64) *queueRef {
	d, ok := b.state.View().QueueByID(id)
	if !ok {
		return nil
	}
	v := b.vhost(d.Vhost)
	if v == nil {
		return nil
	}
	if r := v.queue(d.Name); r != nil && r.id == id {
		return r
	}
	return nil
}

// awaitQueue is queueByID for a queue that another node knows. This one may be yet to hear of it; the
// error says that it cannot tell.
func (b *Broker) awaitQueue(id uint64) (*queueRef, error) {
	if r := b.queueByID(id); r != nil || id == 0 {
		return r, nil
	}
	if err := b.catchUp(); err != nil {
		return nil, err
	}
	return b.queueByID(id), nil
}

// deleted tells whether a queue is gone, also if another node knows of it and this one is yet to
// hear.
func (b *Broker) deleted(q *queueRef) bool { return b.catchUp() == nil && b.queueByID(q.id) == nil }

// isLost tells whether the last node that had a queue's messages is gone for good: another one has
// its name.
func (b *Broker) isLost(q *queueRef) bool {
	n, led, _ := b.state.View().HomeOf(q.id)
	return n != nil && !led && n.Name == ""
}

// isThere tells whether the cluster counts on a node.
func isThere(view *meta.View, id string) bool {
	n, known := view.Node(id)
	return known && n.Alive
}

// nodeNamed is the name of a node, for people.
func (b *Broker) nodeNamed(id string) string {
	if n, ok := b.state.View().Node(id); ok && n.Name != "" {
		return n.Name
	}
	return id
}

// Forget takes a node that is away out of the cluster for good. Queues of which it is the last
// one that has everything are in the way, unless they are to be deleted. The error is package
// meta's if the node stays.
func (b *Broker) Forget(ctx context.Context, who Actor, name string, withQueues bool) error {
	n, known := b.state.View().NodeNamed(name)
	id := ""
	if known {
		id = n.ID
		if err := b.ApplyFor(who, meta.ForgetNode{ID: id, Queues: withQueues}); err != nil {
			return err
		}
	} else if b.cluster != nil { // perhaps this was done by half
		members := b.cluster.Members()
		if i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == name }); i >= 0 {
			id = members[i].ID
		}
	}
	if id == "" {
		return &meta.Error{Err: meta.ErrNotFound, Kind: "node", Name: name}
	}
	ctx, cancel := context.WithTimeout(ctx, decisionPatience)
	defer cancel()
	if err := b.cluster.Forget(ctx, id); err != nil && !errors.Is(err, cluster.ErrNoMember) {
		return err
	}
	_ = b.catchUp() // who asks this node next does not see it any more
	return nil
}

// neighbours tells those who watch what changes in how the nodes of the cluster stand.
type neighbours struct {
	b     *Broker
	known map[string]neighbour // by ID
}

type neighbour struct {
	name                string
	there, leads, votes bool
	heard               bool
}

// look compares the nodes with how they stood before. One goroutine calls it.
func (n *neighbours) look(members []cluster.Member) {
	now := map[string]neighbour{}
	for _, m := range members {
		now[m.ID] = neighbour{m.Name, m.Present, m.Leader, m.Voter, m.Heard}
	}
	for id, m := range now {
		action := "changed"
		switch was, known := n.known[id]; {
		case !known:
			action = "created"
		case was == m:
			continue
		}
		n.b.watchers.tell(Event{Kind: "node", Action: action, Name: m.name})
	}
	for id, was := range n.known {
		if _, there := now[id]; !there {
			n.b.watchers.tell(Event{Kind: "node", Action: "deleted", Name: was.name})
		}
	}
	n.known = now
}

// unheard are the names of the nodes that count as there and are not heard here: lines
// between them are cut, or this node is.
func (b *Broker) unheard() (names []string) {
	if b.cluster == nil {
		return nil
	}
	for _, m := range b.cluster.Members() {
		if m.Present && !m.Self && !m.Heard {
			names = append(names, m.Name)
		}
	}
	return names
}

// Link is what goes between this node and another one.
type Link struct {
	Node      string
	Own, Peer string // where each of the two takes connections from others, host:port
	cluster.Traffic
}

// links are those with the nodes that are there.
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

// logMoves says what the loss or the return of a node means for queues. REQUIRES definitions.
func (b *Broker) logMoves(c meta.Command, before *meta.View, r *meta.Result) {
	var id string
	switch c := c.(type) {
	case meta.FenceNode:
		id = c.ID
	case meta.RegisterNode:
		id = c.ID
	default:
		return
	}
	node := slog.String("node", b.nodeNamed(id))
	waiting, moved, back := 0, 0, 0
	for _, p := range r.Placed {
		was, known := before.Placement(p.Queue)
		switch {
		case !known || was.Leader == p.Leader:
		case p.Leader == 0:
			waiting++
		case was.Leader == 0:
			back++
		default:
			moved++
		}
	}
	if moved > 0 {
		b.log.Info("queues go on on other nodes", node, slog.Int("queues", moved))
	}
	if waiting > 0 {
		b.log.Warn("queues wait for a node that is away, because no other one has all their messages", node, slog.Int("queues", waiting))
	}
	if back > 0 {
		b.log.Info("queues that waited for a node go on", node, slog.Int("queues", back))
	}
	if n := len(r.Removed.Queues); n > 0 {
		b.log.Info("queues that are not durable ended with their node", node, slog.Int("queues", n))
	}
}
