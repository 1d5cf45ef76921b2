// Package stream stores the stream replicas of one node. A stream is a log of messages that is read
// without being consumed. The package knows nothing of protocols or of other nodes.
//
// # Terms
//
//   - A record is the unit of an append: a chunk of messages, stored offsets, the beginning of a
//     segment, or nothing. Each has the epoch of the leader that made it.
//   - A position is a record's number, from 1. Replication counts positions.
//   - An offset is a message's number, from 0. Only messages take offsets, so they have no gaps, except
//     for the jumps that Log.Lead describes.
//   - A record is committed when it is durable here and replication allows it. Consumers get no others.
//   - The tail is the records that the message store still has an entry for.
//   - A segment is a file of consecutive records. Its head is the stream's state before the first.
//
// # Overview
//
//	Writer, Take ─► the store's log ─► one sync for all queues and streams ─► Set.Durable ─┐
//	                     │ the tail                                            Log.Allow ──┴─► commit
//	                     │                                                                       │
//	                     ├─► mover: write, sync, settle in the store ─► segments                 ▼
//	                     └─────────────────────► Reader ◄───────────────────┘                 Watcher
//
// A sync for each stream would make a confirm on a node with a thousand busy streams hundreds of times
// slower than one sync of the shared log. But a replay from that log would read scattered pieces, and
// retention would have to copy them. So a record is written twice, unless it is direct. To the store a
// replica is a queue, and a record is a message with an entry.
//
// The mover takes only committed records, so a failover never cuts a segment, and no reader meets
// bytes that change. No confirm waits for the mover. If it cannot keep up, or the disk is full, the
// tails grow until Set.Throttle blocks. Any other failure to write or sync stops the store.
//
// Retention removes whole segments, after splitting one that has outgrown the size limit (split.go). The segments
// that a lowered limit removes at once can become a replica of their own, so that a mistake can be undone (lowering.go).
//
// The names of producers and stored offsets outlive their segments, until a record removes them (names.go).
//
// A stream that is not used is a struct: it has no goroutine and no open file, and no folder until the
// mover needs one.
//
// # Direct records
//
// A record's place in its segment follows from the sizes of those before it. So the records of a few busy
// streams are written straight to their places, and the store gets only their fronts (direct.go). The store
// has the flusher sync them before it writes those fronts (flush.go). Confirms, replicas and dead letters
// can therefore rely on the store's log alone, as they do for any record.
//
// A direct record stays in the tail until the mover passes it, and can be cut like any other. Both kinds can
// alternate freely: the mover fills the gaps. The first records of a segment and those of a transaction are
// never direct, and neither is any while space is short or the store does not sync each commit.
//
// # Files
//
//	DIR/streams/7/00000000000000000001.seg   a segment of replica 7, named by its first position
//	DIR/streams/7/00000000000000000001.idx   its sparse index (index.go)
//	DIR/streams/7/00000000000000000009.lost  empty; a start has lacked that direct record (returned.go)
//	DIR/streams/state.db                     the checkpoint (checkpoint.go)
//
// A segment is a head (head.go) followed by records. Fixed-size numbers are big-endian.
//
//	prefix        checksum of the front u32, size u32, position u64, 0xa7, kind u8, flags u8,
//	              size of the bloom filter u8, size of the updates u32, checksum of the notes u32
//	bloom filter  of the messages' filter values (filter.go)
//	updates       of producer sequences and stored offsets (tracking.go)
//	chunk header  48 bytes, with the time, the epoch, the first offset and the entries' checksum
//	entries       the messages, in AMQP 1.0
//	notes         for each entry its filter value, and what only AMQP 0-9-1 needs (entry.go)
//
// The chunk header and the entries are exactly what the stream protocol delivers, so a large chunk can
// go from the file to the socket with sendfile. The first four parts are the front.
//
// # Recovery
//
// After it has synced a segment, the mover logs the position in the store, as the queue's delivery
// mark, and settles the records. The files must therefore reach that position. What they have beyond
// it, or beyond the start of the tail, is ignored, except for the direct records whose fronts the store has.
// Recovery starts with the checkpoint, or else with the newest head, and reads on from there. A segment that
// is missing or too short is reported to Options.Lost, and used again once it is put back (returned.go).
//
// # Damage
//
// A read that fails (disk.ErrUnreadable) is no damage: it changes no state, and is tried again. Every sync is
// followed by a check that the file still has its name.
//
// A record is checked whenever it is read from a file, except for entries that go by sendfile, which
// the client checks. A slow scan reads all segments once. A damaged record is fetched from another
// replica and rewritten in place. If none has it, readers skip it, and replication sends a stand-in
// without messages. The records behind it are kept in either case.
//
// # Lock order
//
//	Set.opening ─► Log.repairing ─► Log.mu ─► Set.mu, files.mu, flusher.mu
//
// Set.opening and Log.repairing are held during disk I/O, so appends and commits never take them.
package stream
