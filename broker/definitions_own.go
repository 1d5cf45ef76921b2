package broker

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/broker/auth"
	"amqpd/cluster"
	"amqpd/cluster/meta"
	"amqpd/disk"
	"amqpd/mirror"
	"amqpd/store"
)

// A node that runs alone keeps definitions in its own log. One that is in a cluster has none
// there: it takes what there is to the cluster that it founds, and the log forgets it then. The only
// member of a cluster that is started to run alone stays that, and reaches nobody.

// ErrMember is why a member of a cluster does not start alone.
var ErrMember = errors.New("this node is a member of a cluster, which has its definitions: start it with --cluster-listen and --cluster-secret as before")

// consensusDir is where the cluster's log is.
func (b *Broker) consensusDir() string { return filepath.Join(b.o.DataDir, consensusName) }

const consensusName = "consensus"

// Reset deletes all that a broker has kept in a data directory that none has open.
func Reset(dataDir string) error { return store.Clear(disk.SystemFS{}, dataDir, consensusName) }

// ForceBoot has the next start of a stopped member of a cluster go on without the others, as
// cluster.ForceBoot does.
func ForceBoot(dataDir string) error {
	return cluster.ForceBoot(disk.SystemFS{}, filepath.Join(dataDir, consensusName))
}

// onlyMember reports whether the definitions are those of a cluster that has no other member. It fails
// where there are others.
func (b *Broker) onlyMember() (bool, error) {
	member, only, err := cluster.Belongs(b.files(), b.consensusDir())
	if member && !only {
		return false, fmt.Errorf("%s: %w", b.o.DataDir, errors.Join(ErrMember, err))
	}
	return only, err
}

// files is where the data directory is.
func (b *Broker) files() disk.FS {
	if b.o.FS == nil {
		return disk.SystemFS{}
	}
	return b.o.FS
}

// renewIdentity gives a node that has run alone a new identity when it first looks for a cluster: machines
// that were cloned from one image all have the same one. No other node knows the old one.
func (b *Broker) renewIdentity(own *meta.View) error {
	names, err := b.files().List(b.consensusDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if isNew(own) || len(names) > 0 {
		return nil
	}
	err = b.store.RenewNode()
	b.id = b.store.Node()
	return err
}

// joinNobody is Join for the only member of a cluster that is to run alone.
func joinNobody(c cluster.Config) (Cluster, error) {
	const self = "127.0.0.1"
	c.Listen, c.Secret, c.Network = self+":1", rand.Text(), cluster.NewMemoryNetwork().Host(self)
	return cluster.Start(c)
}

// ownDefinitions loads what the node's own log keeps.
func (b *Broker) ownDefinitions(into *meta.State) error {
	load := func(key string, value []byte) error {
		switch {
		case key == lacksKey:
			b.lacks = true
			return nil
		case strings.HasPrefix(key, mirror.DefinitionPrefix):
			return b.mirrors.knows(key, value)
		}
		return into.Load(key, value)
	}
	if err := b.store.Definitions(load); err != nil {
		return fmt.Errorf("read definitions in %s: %w", b.o.DataDir, err)
	}
	if err := into.Loaded(); err != nil {
		return fmt.Errorf("definitions in %s are not consistent: %w", b.o.DataDir, err)
	}
	return nil
}

// forgetOwn has the node's own log forget its definitions, because the cluster has them. Those
// of copies stay as long as their queues do.
func (b *Broker) forgetOwn() error {
	var changes []store.Change
	view := b.state.View()
	err := b.store.Definitions(func(key string, value []byte) error {
		if id, _, ok := mirror.ParseNumber(key, value); ok {
			if _, there := view.QueueByID(id); there {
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

// grown tells whether definitions are more than what a first start makes. Many nodes run alone
// for a while before somebody makes a cluster of them.
func (b *Broker) grown(own *meta.View) (bool, error) {
	if isNew(own) {
		return false, nil
	}
	c, err := b.first()
	if err != nil {
		return false, err
	}
	first := meta.New()
	if _, err := first.Apply(c); err != nil {
		return false, fmt.Errorf("first start: %w", err)
	}
	// Each first start has another salt, and other names of the cluster.
	var same []meta.Command
	for u := range first.View().Users() {
		mine, _ := directory{first}.User(u.Name)
		if had, ok := own.User(u.Name); ok && slices.Equal(had.Tags, mine.Tags) && b.isDefault(had) {
			same = append(same, meta.PutUser{User: *had})
		}
	}
	for p := range own.GlobalParameters() {
		if p.Name == meta.ClusterName || p.Name == meta.InternalClusterID {
			same = append(same, meta.PutGlobalParameter{Parameter: *p})
		}
	}
	if _, err := first.Apply(meta.Batch{Commands: same}); err != nil {
		return false, fmt.Errorf("first start: %w", err)
	}
	return !slices.Equal(pairs(first.View()), pairs(own)), nil
}

// isDefault tells whether a user has the password of a first start.
func (b *Broker) isDefault(u *meta.User) bool {
	return auth.VerifyPassword(auth.User{PasswordHash: u.PasswordHash, HashingAlgorithm: u.HashingAlgorithm}, b.o.Default.Password)
}

// pairs are all durable definitions.
func pairs(v *meta.View) (list []string) {
	_ = v.Dump(func(c meta.Change) error { list = append(list, c.Key, string(c.Value)); return nil })
	return list
}

// recoverUndefined sees to the messages of queues, and of exchanges that delay, whose definitions are lost
// because force_boot had a node go on that did not know them. They are in queues with other names from now
// on, without a deadline. The log has them under IDs that nobody has been given as far as is known; those of
// queues that were deleted are not above the last one given. It also begins the era of force_boot.
func (b *Broker) recoverUndefined() error {
	view := b.state.View()
	c := meta.RecoverQueues{Vhost: b.o.Default.Vhost, Home: b.id, Last: meta.FirstOf(b.cluster.Status().Forced)}
	for id, number := range b.undefined(view.LastIDs()) {
		c.Last = max(c.Last, id)
		messages := 0
		b.store.RecoveredEach(number, func(some []store.Entry) { messages += len(some) })
		if messages == 0 {
			b.store.DropQueue(number)
			continue
		}
		c.IDs = append(c.IDs, id)
		b.log.Warn("the definition of a queue is lost; its messages are in a new one",
			slog.String("vhost", c.Vhost), slog.String("queue", meta.RecoveredName(id)), slog.Int("messages", messages))
	}
	if c.Last <= view.LastID() && len(c.IDs) == 0 {
		return nil
	}
	slices.Sort(c.IDs)
	commands := []meta.Command{c}
	if _, there := view.Vhost(c.Vhost); !there && len(c.IDs) > 0 {
		commands = []meta.Command{meta.PutVhost{Vhost: meta.Vhost{Name: c.Vhost}}, c}
	}
	t := b.borrow()
	defer b.giveBack(t)
	_, err := b.propose(t, meta.Batch{Commands: commands}, nil)
	return err
}

// undefined returns the queues in the log whose IDs are above the last of their era, with the numbers that
// they have there.
func (b *Broker) undefined(last map[uint64]uint64) map[uint64]uint64 {
	b.definitions.Lock()
	defer b.definitions.Unlock()
	ids := map[uint64]uint64{} // by number
	for id, number := range b.mirrors.known {
		ids[number] = id
	}
	lost := map[uint64]uint64{}
	for _, number := range b.store.Found() {
		id, other := ids[number]
		if !other {
			id = number
		}
		if id > last[meta.Era(id)] && id < firstNumber {
			lost[id] = number
		}
	}
	return lost
}
