package cluster

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"amqpd/disk"
)

// Machine is what the cluster agrees on. Its methods are called by one goroutine.
type Machine interface {
	// Apply changes the state by an entry. It is called for the same entries in the same order
	// on every node and must make the same of them; it never waits. Indexes ascend; entries that
	// were proposed together may share one. On the node that proposed the entry, Propose returns
	// the result. The entry is the machine's to keep.
	Apply(index uint64, entry []byte) any

	// Snapshot takes a picture of the state, which must cost little, and returns what writes the
	// picture out while Apply goes on.
	Snapshot() func(w io.Writer) error

	// Restore replaces the whole state by what such a function wrote, perhaps on another node.
	// It happens at the start, and on a running node that has fallen too far behind.
	Restore(r io.Reader) error
}

// Config says who a node is, whom it looks for, and what it agrees about.
type Config struct {
	// ID is made with the node's data directory and kept there. No other node ever has it.
	ID string
	// Name is what people call the node, as in amqpd@host. Members have different names: a new
	// ID under the name of a member that is away takes that one's place.
	Name string
	// Version is the program's, for others to see.
	Version string
	// Dir is where the log of what was agreed and its snapshots lie. It is made if need be.
	Dir string

	// Listen is the host:port where the node takes connections, and gossip's datagrams. It also takes
	// connections on the next port, where earlier releases make them.
	Listen string
	// Advertise is the host:port that others are told to reach Listen at. An empty host or port, or an
	// empty text, stands for the one that the node finds itself.
	Advertise string
	// Join lists the Listen addresses of other nodes. A host may be a name with many addresses;
	// this node's own are ignored.
	Join []string
	// Expect is how many nodes, this one included, must have found each other before they form
	// a new cluster. 0 is 1 if Join names no other, else most of those and this one, and 2
	// at least. Below 0 the node never forms one: it waits until it can join another.
	Expect int
	// Secret is what all members know and nobody else does.
	Secret string
	// Keyring, if given, is used instead of Secret.
	Keyring *Keyring
	// Witness makes the node vote but tells the others that it holds nothing.
	Witness bool
	// Encrypt has the connections of Dial and Handle encrypted. The cluster's own always are.
	// Connections without encryption are refused then.
	Encrypt bool
	// Private names the services that Dial and Visit encrypt in any case.
	Private []string
	// Commands, if given, takes the connections of Keyring.DialCommands, from Start on, and must not block. They
	// are the caller's to close, and outlive the node.
	Commands func(net.Conn)

	// Grown says that First writes what this node has gathered while it was alone. It then founds
	// a cluster, or refuses to join one, where this would be lost. Nobody looks at it once the
	// node has been in a cluster.
	Grown bool
	// First writes the state that a new cluster begins with, in the form that Machine.Restore
	// reads. It is called on the one node that founds the cluster, whose machine is given it
	// back as every other is.
	First func(w io.Writer) error
	// Machine is driven from Start to Close.
	Machine Machine
	// Register returns the entry by which the machines learn that this process is there. It is
	// asked for at the start, and again after a fence.
	Register func(process uint64) []byte
	// Durable, if given, says how far the caller's own data is on the node's disk, by a number that never falls.
	// Found is how far it was before this process wrote anything.
	Durable func() uint64
	Found   uint64
	// Restored, if given, is called before the first Register where Found is less than Durable has said
	// before: the disk lacks what the node has promised, as a backup does.
	Restored func()
	// Fence returns the entry by which the machines learn that a process of another node is not
	// heard any more. It is asked for on the leader.
	Fence func(id string, process uint64) []byte

	// Changed, if given, is called after something that Members or Status tell has changed, by
	// one goroutine. One more call tells of all changes meanwhile.
	Changed func()
	// Fatal is called when the process must end, because its disk no longer takes the log or
	// because it was forgotten. The node leads nothing and has no connections by then. The
	// default panics.
	Fatal func(error)
	// FS is where Dir is; Network has the ports. The defaults are the operating system's.
	FS      disk.FS
	Network Network
	// Log takes what operators should know, in plain words. The default is slog.Default().
	Log *slog.Logger

	// uptime is the clock of leases. A simulated Network has simulated time, and leaves it nil.
	uptime func() time.Duration
}

// complete fills in defaults and refuses what cannot work.
func (c *Config) complete() error {
	if c.Fatal == nil {
		c.Fatal = func(err error) { panic(err) }
	}
	if c.Changed == nil {
		c.Changed = func() {}
	}
	if c.Durable == nil {
		c.Durable = func() uint64 { return 0 }
	}
	if c.Restored == nil {
		c.Restored = func() {}
	}
	if c.FS == nil {
		c.FS = disk.SystemFS{}
	}
	if err := c.completeNetwork(); err != nil {
		return err
	}
	if c.ID == "" || len(c.ID) > 64 {
		return fmt.Errorf("BUG: %q as a node's ID", c.ID)
	}
	return nil
}

// completeNetwork is the part of complete that Standby needs, too.
func (c *Config) completeNetwork() (err error) {
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Network == nil {
		c.Network = SystemNetwork{}
	}
	if c.Network == (SystemNetwork{}) {
		c.uptime = systemUptime
	}
	if _, _, err := net.SplitHostPort(c.Advertise); err != nil && c.Advertise != "" {
		return fmt.Errorf("the address to advertise: %w", err)
	}
	if c.Keyring == nil {
		c.Keyring, err = NewKeyring(Credentials{Secrets: []string{c.Secret}})
	}
	return err
}
