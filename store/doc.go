// Package store keeps the node's durable bytes: the payloads of messages, which queue
// holds which of them, and the definitions. It knows no AMQP.
//
// # Words
//
//   - The log is everything that was ever appended, one byte behind the other; an LSN is a
//     place in it. A record is what one append adds: a message, entries of a queue, ranges of
//     entries that are gone, and so on (format.go draws them all).
//   - A segment is a stretch of the log, a file of 64 MiB. Files are made ahead and used
//     again under another name.
//   - A chunk is a piece of memory with whole messages in it. The log's tail lies in chunks,
//     which are what the committer writes; transient messages lie in chunks of their own.
//     When these are too many the oldest go to a file, where they keep their position.
//   - A position (Pos) says where a message lies. Everybody who keeps one holds a reference
//     to its segment, which stays as long as it has any.
//   - An entry is a message's place in a queue: sequence number, position, and what a queue
//     must know without reading the message. Entries are settled when they are gone.
//   - The index knows which entries are settled. A run is a file with the live entries of
//     some segments; the checkpoint is the root that names the runs.
//
// # Picture
//
//	PutDurable, Enqueue, Settle, ...                      PutTransient
//	      |  copied once, under the log's lock                  |  no lock
//	      v                                                     v
//	+------------- chunks of the tail -------------+    +-- chunks --+
//	| ... | ... | ... | ... | ... | ... | ... | .. |    | ... | ...  |
//	+----------------------------------------------+    +------------+
//	   |  committer: checksums, write, sync, tell  ^           ^
//	   |         \                                  \          |
//	   v          v                                  \---------+----- Reader
//	segments    index: what is settled                        /
//	   |          |                                          /
//	   |          |           +--> cache of what was read --+
//	   +----------+-----------+
//	   |  keeper: runs, checkpoint, files to come, segments given back
//	   v
//	DIR/FORMAT                the version of all this, and the node's identity (version.go)
//	DIR/LOCK                  held by the running node
//	DIR/definitions.db        the definitions, and definitions.copy (definitions_table.go)
//	DIR/spill                 transient messages that do not fit into memory (spill.go)
//	DIR/log/0000002a.log      a segment, by number in hexadecimal
//	DIR/log/00000007.idx      a run
//	DIR/log/checkpoint        the root, and checkpoint.copy
//	DIR/log/spare-3           a segment's file to be used again
//
// # What is durable when
//
// Appending makes nothing durable. The committer takes everything that was appended while its
// last sync ran, writes it and syncs once; then Durable says so and Options.Durable is called.
// Durable data survives a crash of the process, and in SyncAlways mode a power cut. After any
// crash, in any mode, only the end of the appends can be missing: a message is never there
// without everything that was appended before it, and a group is there whole or not at all.
//
// # Why not an index in memory
//
// Ten million waiting messages are ten million entries, and their owner has them in memory
// already. So the store keeps none: the entries are in the log until their segment is
// sealed, then in a run, three bytes each. In memory are the sequence numbers that are
// settled, which for a queue that is consumed in order is one number. The price: the store
// knows which segments have live messages, but has to read runs to learn which messages those
// are. It does so to give back segments that are almost empty (carry.go).
//
// # Why no database for the definitions
//
// They are read once, at the start, in the order of their keys, and changes of them are in the
// log. So a file of sorted runs does: a change costs one append, a million of them at once cost a
// million times as much, and each block has a checksum. bbolt, which format 1 had, moves a whole
// page for each pair that comes in one transaction, and a damaged file of it cannot be salvaged. It is
// for what may be lost (package kv).
//
// # What is assumed of disks
//
// A sector of 512 bytes is written whole or not; everything else that was not synced may be
// there in any part and order after a power cut, but changes of names in the order they
// were made. A sync that returned means what it says. A sync or write that failed means
// that nothing is known, so it ends the process and is never tried again; want of space is
// the exception (space.go). Disks also lie, so every record, block and header has a checksum.
// One that is wrong is damage, and reported (damage.go). Marks in the log say how far it was
// synced, which tells damage from a torn last write. Two kinds of damage cannot be seen: to
// the very last write before a crash, and the loss of the whole last file. Both look like a
// write that never happened.
//
// After a sync that failed, the system shows what the disk does not have: it takes its pages
// for clean. So a start that does not follow a clean stop believes nothing that the process
// before wrote in place, which is the newest segment and definitions.db, until the system has
// forgotten it and the disk has been asked (File.Reload in package disk). To write the same
// bytes again would keep more and is not enough: on ext4, where the failed write was the first
// to its blocks, they stay marked as never written, and read as zeros after the next mount
// though a sync has succeeded. O_DIRECT is not there on every file system, and leaves the pages
// that the next write would meet. All other files are synced under another name before they get
// theirs. Names need no such care: a journal that cannot be written ends the file system until
// it is mounted again. Newer kernels refuse to read a page of ext4 with a block whose write has failed;
// disk.ReadAround gets the synced sectors in front of it.
//
// # Locks
//
// An arrow leads from a lock to one that may be taken while it is held.
//
//	recovered.mu ─► keeper.mu ─┬─► index.mu ─► damages.mu
//	                           ├─► definitions.folding ─► definitions.mu ─┐
//	                           └─► segmentFiles.mu ─► committer.waiters ──┴─► appendLog.mu ─► table.mu
//	spill.mu ─► transient.mu, spill.slots, diskCache.mu
//
// recovered.mu, keeper.mu, definitions.folding, segmentFiles.mu and spill.mu are held while the disk works, so
// nobody takes them who appends, settles or releases. One who releases what was spilled takes spill.slots, and
// waits until the system has the space of it.
//
// # What it does not do
//
// It does not order, route, expire or limit: queues do. It does not know which references
// should be given back: a forgotten one keeps the message until the next start. It never
// blocks an append; callers that append a lot call Throttle first.
package store
