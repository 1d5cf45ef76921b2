// Package cluster lets several processes act as one: they agree on the order of entries, know
// of each other, and speak over connections that strangers do not get. It does not know what
// the entries mean; that is the caller's Machine.
//
// # Words
//
//   - A node is a data directory, known by its ID for ever; a process is one start of it. Process
//     numbers of a node only grow.
//   - A member is a node that Raft's configuration names. Up to five of them vote; the others
//     follow.
//   - The leader is the member that leads Raft. It alone puts entries into the log, watches the
//     others and changes the configuration.
//   - An entry is what Propose is given. Every member applies the same entries in the same order.
//   - A process is registered when its own registration is applied, and fenced when the leader,
//     having heard nothing of it, had its fence applied. Both are entries that the caller
//     writes, so its Machine sees them in the same order as everything else.
//
// # Use
//
//	node, err := cluster.Start(cluster.Config{...})  // opens the ports, finds the others
//	node.Handle("queues", serve)                     // what other nodes may ask of this one
//	err = node.Registered(ctx)                       // the gate: no client is served before it
//	err = node.Serve(ctx)                            // others wait for this one from now on
//	result, err := node.Propose(ctx, entry)          // on any node
//
// # Picture
//
//	Propose ─► proposals ─► bundle ─┬─► Raft of this node, if it leads           leader_log.go
//	                                └─► the leader's, over a connection          leader_log.go
//	             Raft: log, other voters, committed                              raftlog.go
//	Propose ◄─ proposals ◄─ fsm ─► Machine.Apply                                 fsm.go
//
//	port, UDP   gossip: one memberlist for each secret                           gossip.go
//	port, TCP   each connection for one service; port+1 for earlier releases     streams.go
//	              gossip     memberlist's exchanges                              gossip_transport.go
//	              commands   of an operator on another machine                   outside.go
//	              meet       who are you, may I found, may I join                formation.go
//	              raft       Raft's messages                                     raft_transport.go
//	              session    I am here; who leads answers                        sessions.go, leadership.go
//	              proposals  bundles for the leader
//	              broker/…   the caller's own
//	DIR/0000002a.log                    entries, term and vote, addresses
//	DIR/000000000000002a-3.snapshot     what the machines had at entry 2a, of term 3
//
// # Who decides what
//
// Raft decides everything: who is a member, who votes, which process of a node counts, and the
// order of entries. memberlist finds nodes and carries a few bytes about each; nothing follows
// from what it says but where to connect. So a partition that gossip misjudges does no harm.
// Nor does a wrong address: a node is dialled by ID at all addresses that may be its own, and the
// handshake tells which one is (contacts.go).
//
// A session is how the leader knows that a process lives: a heartbeat each half second, answered
// after a majority has confirmed that the leader leads. After 3 s of silence it proposes the
// fence; after a little more than 2 s if nobody listens on the node's port any more. A process
// that was answered has a lease of 2 s from when it asked, so its lease is over before its fence
// can be applied, as long as clocks run equally fast. The lease runs on a clock that counts while
// the machine is suspended (clock.go). After a change of the leader all waiting
// begins anew, but for the former leader, whose silence is counted on. Members close the connections that their callers have with a fenced process,
// because a frozen one keeps them open. A fenced process that is heard again registers again.
//
// # What one client is told, all may see
//
// A client that was told of a change may ask another node next, or have another client ask. So
// Propose returns when every process that serves clients has applied the entry. Members tell the
// leader how far they are, and the leader tells those who wait. A silent member holds this up until
// it is fenced. A process that does not serve yet is not waited for; before it serves it asks what
// was committed.
//
// # An entry is applied once
//
// Each proposal has a serial of its process. When the leader changes or cannot be reached, what
// is not applied yet is sent again, to the next one; fsm knows which serials it has applied
// and leaves out what comes twice. The processes' floors, below which nothing will come again,
// keep that knowledge small. Entries of a process that is not registered, because it was fenced
// or another process of its node has registered, are not applied at all: nothing that a dead
// process had sent can come to life behind its fence.
//
// # Raft's log
//
// The log is our own, on package disk, and not one of the libraries that hashicorp/raft's users
// take. raft-wal 0.4.2 and raft-boltdb 2.3.1 do not build with raft 1.8, whose metrics library
// lacks a package that they import; raft-wal 0.4.0 does, but puts modules of etcd 3.3 into the
// program that scanners rightly complain of. On bbolt itself an append costs two syncs and
// rewrites pages. Raft asks for little: append, cut one end off, remember three values. With
// package disk the power can be cut at each operation in tests, which neither of them offers. A
// vote is one append here, where Raft makes two of it (raftLog.SetUint64 says what a crash between
// them would do).
//
// A write that takes longer than 10 s ends the process, because a leader whose disk hangs keeps
// its heartbeats and so leads on. A full disk does not: such a node has another one lead and
// does not ask for votes until there is space. A damaged log is set aside and the node, without
// a vote at first, takes everything from the others; where none is left ForceBoot has it go on with
// what can still be read (salvage.go). A damaged snapshot is not missed: the one before is there, and
// the log reaches back to it.
//
// A disk that is whole but old, because it was restored from a backup, is found out by the others
// (restored.go). The node then registers as one that has lost data.
//
// # What is assumed, and what is not there
//
// The secret opens everything; it should be long and random. A Keyring may demand certificates
// besides, and holds several secrets during a rotation. The clocks' rates are alike; their
// times need not be. A majority of the disks that vote is never lost at once; where it was,
// ForceBoot has one member go on, so far ahead in terms and entries that all others take over its
// snapshot. With two nodes one votes, and the other cannot go on without it; a witness changes that.
package cluster
