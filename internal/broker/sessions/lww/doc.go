// Package lww is a sorted table that every node of a cluster has, and in which the last write wins. It
// starts no goroutine and reads no clock: the caller passes in the time and carries the requests.
//
// # Versions
//
// A write gets a stamp: the clock, or the stamp of the entry that it replaces plus one if that is
// higher. The higher stamp wins, and a number that each process draws breaks ties. So nodes that have
// seen the same writes have the same table, in whatever order they saw them. Keys and versions are in
// memory, and values only in the Log.
//
// # Replication
//
// A node sends to each peer one request at a time, over a connection of its own. It sends its own writes
// at once, and a key that was written several times meanwhile only once. Everything else is repaired by a
// round: the node sends the sums of its buckets, the peer returns the digests of its entries in the buckets
// that differ, and the node sends the entries that are not among them.
//
// # Deletions
//
// A deleted or expired entry becomes a tombstone, or else a node that missed the deletion would bring the
// value back. When a round is complete, the peer has on disk whatever the node had at its beginning. The
// peer then echoes that over its own connection, behind any older value that it was still sending. A
// tombstone that all members have echoed is stable, and no longer sent. It is dropped some sweeps later,
// when it is stable on the others too and they will not send it back.
//
// A node that starts from an old copy of its disk, or was no member for a while, has missed tombstones that are gone.
// The caller says so with [Table.Doubt], and the node drops the old values that a current peer lacks.
//
// Nodes wait only for the members that they know. If a part of the cluster is cut off while a node joins
// the rest, a write on that node may outlast a later deletion in that part.
//
// # Absent members
//
// A member that is away echoes nothing, but it needs only the tombstones of the keys that it may have. Once the present
// members agree on who is absent, and have completed a round since, a new key cannot reach an absent member. The tombstone
// of such a key needs only the echoes of the present members. Any exchange with an absent member, a restart, or a change
// in who is present ends the agreement, and all keys that exist then wait for all members.
//
// So the tombstones of an absence are bounded by the size of the table at those moments. The member that returns does
// nothing special, and no value is dropped without a tombstone. The price is that a value which was written on the
// other side of a partition may outlast a later deletion on this side; see spareTombstones.
package lww
