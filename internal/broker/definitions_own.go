package broker

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/internal/broker/declare/seed"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/mirror"
	"amqpd/store"
)

// A single node keeps its definitions in its message store. A cluster member keeps them in the Raft
// log: the node that bootstraps the cluster copies its definitions there, and then drops them from the
// store. If the only member of a cluster is started as a single node, it runs a one-node cluster
// without a network.

// ErrMember is returned when a cluster member is started as a single node.
var ErrMember = errors.New("this node is a member of a cluster, which has its definitions: start it with --cluster-listen and --cluster-secret as before")

// consensusDir returns the directory of the Raft log.
func (b *Broker) consensusDir() string { return filepath.Join(b.initial.DataDir, consensusName) }

const consensusName = "consensus"

// ForceBoot lets a stopped cluster member start without the others; see cluster.ForceBoot.
func ForceBoot(dataDir string) error {
	return cluster.ForceBoot(disk.SystemFS{}, filepath.Join(dataDir, consensusName))
}

// isOnlyMember reports whether the data directory belongs to a cluster with no other member. It
// returns ErrMember if there are others.
func (b *Broker) isOnlyMember() (bool, error) {
	member, only, err := cluster.Belongs(b.files(), b.consensusDir())
	if member && !only {
		return false, fmt.Errorf("%s: %w", b.initial.DataDir, errors.Join(ErrMember, err))
	}
	return only, err
}

// files returns the file system of the data directory.
func (b *Broker) files() disk.FS {
	if b.initial.FS == nil {
		return disk.SystemFS{}
	}
	return b.initial.FS
}

// renewIdentity gives a former single node a new ID when it first joins a cluster, because machines
// cloned from one image share an ID. No other node knows the old one.
func (b *Broker) renewIdentity(own *meta.View) error {
	names, err := b.files().List(b.consensusDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if seed.IsNew(own) || len(names) > 0 {
		return nil
	}
	err = b.store.RenewNode()
	b.node.SetID(b.store.Node())
	return err
}

// joinAlone is the Join of a cluster's only member that is started as a single node.
func joinAlone(c cluster.Config) (Cluster, error) {
	const self = "127.0.0.1"
	c.Listen, c.Secret, c.Network = self+":1", rand.Text(), cluster.NewMemoryNetwork().Host(self)
	return cluster.Start(c)
}

// loadLocalDefinitions loads the definitions in the node's message store.
func (b *Broker) loadLocalDefinitions(into *meta.State) error {
	load := func(key string, value []byte) error {
		switch {
		case key == dataLossKey:
			b.peers.mayHaveLostData = true
			return nil
		case key == forkedKey:
			b.mirrors.forked = true
			return nil
		case strings.HasPrefix(key, mirror.DefinitionPrefix):
			return b.mirrors.loadNumber(key, value)
		case b.undelivered.load(key, value):
			return nil
		}
		return into.Load(key, value)
	}
	if err := b.store.Definitions(load); err != nil {
		return fmt.Errorf("read definitions in %s: %w", b.initial.DataDir, explainUndecodable(err))
	}
	if err := into.Loaded(); err != nil {
		return fmt.Errorf("definitions in %s are not consistent: %w", b.initial.DataDir, err)
	}
	return nil
}

// dropLocalDefinitions deletes the definitions from the message store once the cluster has them. The
// records of replicas stay as long as their queues exist.
func (b *Broker) dropLocalDefinitions() error {
	var changes []store.Change
	err := b.store.Definitions(func(key string, value []byte) error {
		if id, _, ok := mirror.ParseNumber(key, value); ok {
			// An earlier view would lack a queue that has just got a bypassed replica, and with that its number.
			if _, there := b.state.View().QueueByID(id); there {
				return nil
			}
		}
		changes = append(changes, store.Change{Key: key})
		return nil
	})
	for some := range slices.Chunk(changes, 1000) {
		b.store.WriteDefinitions(some)
	}
	return err
}

// hasUserData reports whether own holds more than the definitions of a first start. Nodes often run
// alone for a while before they are clustered.
func (b *Broker) hasUserData(own *meta.View) (bool, error) {
	if seed.IsNew(own) {
		return false, nil
	}
	c, err := b.firstStart()
	if err != nil {
		return false, err
	}
	return seed.Differs(own, c, b.initial.Default.Password)
}

// recoverUndefined rescues stored messages whose queue, stream or delayed exchange has no definition, because
// force_boot promoted a node that never learned of it. They move to queues or streams with generated names and
// lose their expiry. Such messages are recognised by an ID above the last one assigned, which a
// deleted queue's ID never is. It also starts the ID era that follows a force_boot.
func (b *Broker) recoverUndefined() error {
	view, vhost := b.state.View(), b.initial.Default.Vhost
	last := meta.FirstOf(b.cluster.Status().Forced)
	var commands []meta.Command
	lost := b.undefined(view.LastIDs())
	for _, id := range slices.Sorted(maps.Keys(lost)) { // an ID below the last one assigned would be skipped
		last = max(last, id)
		c, messages := b.mirrors.rescue(vhost, id, lost[id])
		if _, isQueue := c.(meta.RecoverQueues); isQueue && messages == 0 {
			b.store.DropQueue(lost[id])
			delete(lost, id)
			continue
		}
		commands = append(commands, c)
		b.log.Warn("the definition of a queue is lost; its messages are in a new one",
			slog.String("vhost", vhost), slog.String("queue", meta.RecoveredName(id)), slog.Uint64("messages", messages))
	}
	if len(commands) > 0 {
		commands = view.Recovery(vhost, b.node.ID(), commands...).Commands
	} else if last <= view.LastID() {
		return nil
	}
	commands = append(commands, meta.RecoverQueues{Vhost: vhost, Home: b.node.ID(), Last: last})
	t := b.acquire()
	defer b.release(t)
	_, err := b.propose(t, meta.Batch{Commands: commands}, nil)
	for id, number := range lost {
		err = errors.Join(err, b.mirrors.skipLostEpochs(id, number))
	}
	return err
}

// errUndefined stops a running node that would otherwise delete messages, because recoverUndefined needs a start.
var errUndefined = errors.New("force_boot has lost definitions whose messages are on this node: " +
	"start it again, and it moves them to queues named amqpd.recovered.*")

// checkDefined returns errUndefined if this node stores messages for something that now lacks although it was never
// deleted. now is about to replace the node's definitions. REQUIRES definitions.
func (b *Broker) checkDefined(now *meta.View) error {
	old, last := b.state.View(), now.LastIDs()
	forced := meta.Era(now.LastID()) > meta.Era(old.LastID())
	lost := func(id uint64) bool { return id > now.LastID() || forced && id > last[meta.Era(id)] }
	for d := range old.QueuesByID() {
		if !lost(d.ID) {
			continue
		}
		r := b.queueByID(d.ID)
		if r != nil && r.here() != nil && (r.durable || r.replicated.Load()) || b.mirrors.followerOf(d.ID) != nil {
			return fmt.Errorf("%w; one is %s", errUndefined, resource("queue", d.Vhost, d.Name))
		}
	}
	for v := range old.Vhosts() {
		for x := range old.Exchanges(v.Name) {
			if x.Durable && lost(x.ID) { // any node may hold messages for a delayed exchange
				return fmt.Errorf("%w; one is %s", errUndefined, resource("exchange", v.Name, x.Name))
			}
		}
	}
	return nil
}

// undefined maps the ID of each stored queue that is above the last ID of its era to its number in the
// store.
func (b *Broker) undefined(last map[uint64]uint64) map[uint64]uint64 {
	b.definitions.Lock()
	defer b.definitions.Unlock()
	ids := map[uint64]uint64{} // by number in the store
	for id, number := range b.mirrors.known {
		ids[number] = id
	}
	lost, inBin := map[uint64]uint64{}, b.bin.Replicas()
	for _, number := range b.store.Found() {
		id, other := ids[number]
		if !other {
			id = number
		}
		if id > last[meta.Era(id)] && id < firstNumber && !inBin[number] {
			lost[id] = number
		}
	}
	return lost
}
