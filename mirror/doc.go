// Package mirror replicates queues across nodes, using the protocol in docs/internals/replication.md. A message
// is confirmed once every in-sync node has it on disk, and only an in-sync node can become the leader.
//
// # Overview
//
//	publish, ack ... ─► queue.Queue ─► Effects ─► local message store
//	                        ▲                │
//	     Apply: ceiling,    │                ▼ Performed
//	     redelivered flags  └─────────── Leader ◄─── Join, Synced ◄─────────┐
//	                                       │ Part                           │
//	                   waiters ◄─ Done ────┤                                │
//	                controller ◄─ InSync ──┘                                │
//	                                       ▼                                │
//	                              Flight, Batch ═══ connection ═══► Intake ─┤ Synced
//	                                                                │       │
//	                                                        Copy.Take       │ Want
//	                                                                ▼       │
//	                                   queue.Queue without consumers; the mirror's store
//
// # Terms
//
//   - A queue's leader serves it, and its mirrors follow the leader. The controller (internal/cluster/meta)
//     decides the leader, the epoch and the in-sync set.
//   - A [Leader] is the replication state kept next to the queue on its leader: each mirror's
//     progress, the callers waiting for it, and the delivery horizon.
//   - A [Copy] is the replica of a queue on a mirror.
//   - A [Place] is a replica's position in the replication stream.
//   - A [Want] is a mirror's request to follow, listing the entries that it has. A [Part] sends it the
//     missing entries and the settlements. A [Batch] carries the parts of many queues, and one
//     [Synced] acknowledges them all.
//   - A note is an entry without a message, and so without a body or a reference. Its queue may hold back
//     a delivery until the mirrors have an entry (safety.go).
//   - A replica is rebuilt ([Part].Anew) if it lacks an entry below its highest sequence number,
//     because the store accepts only ascending numbers.
//   - A stream uses the same types. Its queue.Queue stays empty, its records are in a [StreamLog], and a
//     Place counts their positions. [LeadStream], [Leader.Plan] and [Copy.TakeRecords] stand in for Lead,
//     Part and Take.
//
// # Usage
//
// Leader, Copy, Flight and Intake are pure state machines, without goroutines, clocks, connections or
// locks. The caller protects a Leader or Copy with the queue's lock, and performs the effects that
// they request. For a queue that this node leads:
//
//	l := mirror.Lead(core, self, placement, copy.Horizon)  // when a placement names this node
//	l.Placed(now, placement, fx)                           // for each newer placement
//
//	outcome := core.Publish(...)                           // any operation on the queue
//	log everything that queue.Effects asks for
//	l.Performed(now, queueEffects, fx)                     // before the effects are reset
//	if l.AwaitPublished(now, ticket) { ... }               // confirm when it appears in fx.Done
//	l.Apply(now, queueEffects)                             // may deliver: repeat until there
//	                                                       // are no more effects
//
// The simulated node in sim_node_test.go shows everything that a broker must do. Package transport provides
// the connections between real nodes.
//
// # Out of scope
//
// The package does not choose the leader or the in-sync set, and knows nothing about clients. The only
// definitions that it stores are the replicas' queue numbers in the store (copy_number.go).
package mirror
