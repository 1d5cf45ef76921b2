// Package cluster joins several processes into one replicated state machine. It orders entries through
// Raft, tracks membership, and provides authenticated connections between nodes. Entries are opaque to
// it; the caller's Machine interprets them.
//
// # Terms
//
//   - A node is a data directory with a permanent ID. A process is one run of a node, and is
//     identified by a number that increases with every start.
//   - A member is a node in the Raft configuration. Up to five members vote, and the rest are
//     non-voters.
//   - The leader is the Raft leader. Only the leader appends to the Raft log, monitors the other
//     members and changes the configuration.
//   - An entry is the argument of Propose. Every member applies the same entries in the same order.
//   - A process is registered once its registration is applied. It is fenced, or declared down, when
//     the leader stops receiving its heartbeats and commits a fence for it. The caller encodes both as
//     entries, so its Machine sees them in order with all other entries.
//
// # Usage
//
//	node, err := cluster.Start(cluster.Config{...})  // opens the ports and starts discovery
//	node.Handle("queues", serve)                     // offers a service to other nodes
//	err = node.Registered(ctx)                       // no client may be served before this
//	err = node.Serve(ctx)                            // from now on, Propose waits for this node
//	result, err := node.Propose(ctx, entry)          // works on any node
//
// # Overview
//
//	Propose ─► proposals ─► bundle ─┬─► local Raft, on the leader                leader_log.go
//	                                └─► the leader's Raft, over a connection     leader_log.go
//	             Raft: append, replicate, commit                                 raftlog.go
//	Propose ◄─ proposals ◄─ fsm ─► Machine.Apply                                 fsm.go
//
//	port, UDP   gossip: one memberlist per secret                                gossip.go
//	port, TCP   one service per connection                                       streams.go
//	              gossip     memberlist's state exchange                         gossip_transport.go
//	              commands   operator commands from another machine              external.go
//	              meet       discovery, bootstrap and join requests              formation.go
//	              raft       Raft RPCs                                           raft_transport.go
//	              session    heartbeats and the leader's answers                 sessions.go, leadership.go
//	              opinion    what another member sees of a node                  opinions.go
//	              proposals  bundles for the leader
//	              broker/…   the caller's services
//	DIR/0000002a.log                    entries, term and vote, addresses
//	DIR/000000000000002a-3.snapshot     the state as of entry 2a, term 3
//
// # Raft and gossip
//
// Raft decides everything: membership, the voters, each node's current process, and the order of
// entries. memberlist only discovers nodes and spreads a few bytes of metadata about each. Gossip
// affects nothing except where to connect, so it does no harm if it misjudges a partition. A wrong
// address is harmless too: a node is dialled by ID at all its candidate addresses, and the handshake
// identifies the right one (contacts.go).
//
// # Failure detection and leases
//
// Each process keeps a session with the leader and sends a heartbeat every 400 ms. The leader
// answers only after a majority has confirmed its leadership (quorum.go). An answer gives the process
// a lease of 2 s, counted from when it sent the heartbeat, on a clock that keeps running while the machine
// is suspended (clock.go). The leader fences a process in two cases (fence.go):
//
//   - It has sent no heartbeat for 3 s. Its lease has expired by then, provided that the clocks run at
//     the same rate. A new leader restarts all timeouts, except the one for the former leader.
//   - It has no session and its port refuses connections. That fence comes at once, during the lease.
//
// Members close their callers' connections to a fenced process, because a frozen process would keep
// them open. A fenced process that becomes reachable again registers again.
//
// A fence does not mean that the process has ended. A second entry, the expiry,
// says that: it follows when the port also refuses the other members that the leader asks, or after a
// long silence.
//
// A firewall can refuse too, so a fenced process may still be running with a lease. That lease ends at
// most 2 s after any node has applied the fence. Work that only one process may do at a time must be
// tied to the lease: its owner stops when it has none, and a new owner starts no sooner than 2 s after
// it has applied the former owner's fence. Once a process has outlived a refusal, the leader waits for
// its lease for the next ten minutes, so that a firewall does not move its work back and forth.
//
// If the leader's port refuses a majority of the voters, the one with the longest log starts an election
// at once (election.go). It does the same if a majority has not heard from the leader for 0.4 s,
// or if their leases run short although they reach each other quickly, so that the next leader renews the
// leases before they expire. A single voter cannot depose the leader.
//
// Without a leader nobody is fenced. Each node then asks the other members for their state, so that it can tell
// operators what the cluster waits for (no_majority.go). No decision depends on those answers.
//
// # Changes are visible on every node
//
// A client that has seen a change may go to another node next, or cause another client to. Propose
// therefore returns only when every process that serves clients has applied the entry. Members report
// their applied index to the leader, which notifies the waiting proposers. These are not waited for:
//
//   - A process that is not serving yet. It catches up with the commit index before it starts to serve.
//   - A fenced process whose lease has expired, or whose port refuses the other members too. If a
//     firewall does that to a running process, it can miss changes for the rest of its lease.
//   - A slow process (lag.go). The leader tells a member that applies a change 80 ms after half of the
//     members, and takes four times as long as they. That member stops trusting its machine, reports
//     that, and calls CatchUp before it answers a client. It is waited for again after it has been on
//     time for 1 s, or up to 32 s if that keeps happening.
//
// Every commit waits for the leader's disk and link. A leader that needs 80 ms for those, and four times
// as long as another voter would, transfers leadership to that voter.
//
// # Entries are applied exactly once
//
// Each proposal has a serial number that is unique within its process. If the leader changes or is
// unreachable, the unapplied proposals are resent to the next leader, and fsm drops the serials that
// it has already applied. Each process also sends a floor, below which it will resend nothing, and
// this keeps the set of serials small. Entries from a process that has been fenced, or replaced by a
// newer process of the same node, are not applied, so nothing sent by a dead process can take effect
// after its fence.
//
// # The Raft log
//
// The Raft log is implemented here, on package disk, instead of with one of the usual hashicorp/raft
// stores. raft-wal 0.4.2 and raft-boltdb 2.3.1 do not build with raft 1.8, whose metrics library lacks
// a package that they import. raft-wal 0.4.0 builds, but pulls in etcd 3.3 modules that security
// scanners rightly flag. On bbolt, an append costs two syncs and rewrites pages. Raft needs little:
// append, truncate at either end, and store three values. Package disk also lets tests cut the power
// at every operation, which neither library offers. A vote is one append here, although Raft sets it
// in two calls (raftLog.SetUint64 explains the risk of a crash between them).
//
// A write that takes longer than 10 s terminates the process, because a leader with a hung disk keeps
// sending heartbeats and would stay leader. A full disk is not fatal: the node transfers leadership
// and requests no votes until it has space. A damaged log is set aside, and the node resyncs from the
// others, initially as a non-voter. If no other member is left, ForceBoot continues with the readable
// part (salvage.go). A damaged snapshot loses nothing, because the previous snapshot is kept and the
// log reaches back to it.
//
// The other members detect a disk that is intact but stale, such as one restored from a backup
// (restored.go). The node then registers as having lost data, and until then votes only if all voters have answered
// (restored_votes.go). If it forms a majority before anybody can tell, the members that know better notice when
// they return (fork.go). A copy that finds its original running does not start (copy.go).
//
// # What is assumed of hashicorp/raft
//
// The library promises none of this. Read the list again, and the library's error paths, before updating it.
//
//   - It sends the deprecated fields Leader and Candidate but does not read them, so they can carry a
//     node's progress (TestLibrary_DeprecatedFieldsArriveUnread).
//   - A refusal in the same term without NoRetryBackoff is a failed write, and the request may be repeated
//     (TestLibrary_MismatchIsNoStoreFailure, TestTransport_FullFollowerKeepsItsStateAndCatchesUp).
//   - It stores a vote's term and then its candidate, under known keys (TestLibrary_StoresAVoteTermFirst).
//   - It answers a heartbeat without waiting for its disk (TestLibrary_HeartbeatsPassASlowDisk).
//   - A leader stays for as long as its heartbeats are answered (TestFailover_SlowDialsKeepTheLeader).
//   - It takes a commit index from a request that it did not make (TestCommitNotifier_ProposalsDoNotWaitForATick).
//   - A TimeoutNow to itself starts an election that voters with a leader take part in
//     (TestFailover_SilentLeaderCostsNoLease).
//   - It deletes a suffix only right before it stores the replacement, and after a failure expects the log
//     unchanged (TestRaftErrors_WhileEntriesAreReplaced, TestRaftErrors_FailedRemovalFailsNoAppend).
//   - It expects that after a failed snapshot too, and hands the store's own reader to the machine
//     (TestRaftErrors_WhileASnapshotIsInstalled).
//   - Of a snapshot's last entry it needs only the term (TestRaftStore_ContinuesASnapshot, TestMembership_Snapshot).
//
// These faults of the library are worked around:
//
//   - VerifyLeader counts non-voters and old responses (TestQuorum_NonVotersProveNothing,
//     TestQuorum_EarlierResponsesProveNothing).
//   - It installs a snapshot that is older than its state (TestTransport_OldSnapshotIsNotInstalled).
//   - It commits entries that no request has matched (TestLibrary_CommitsOnlyWhatARequestMatches).
//   - A leader that a heartbeat deposes may append under the new term (TestLibrary_DeposedLeaderAppendsNothingInTheNewTerm).
//   - It undoes a change of members before the replacement is stored (TestRaftErrors_RevertedMembersAreCommitted).
//   - A leader that demotes itself can leave no node electable (TestHandOver_LeaderNeverDemotesItself).
//   - A second transfer of leadership to a stuck voter blocks all proposals (TestHandOver_StuckVotersBlockNoProposal,
//     TestHandOver_IsRepeatedAfterAFailure).
//   - It panics if a term cannot be stored, so the node ends first (TestRaftLog_FailedSyncEndsTheNode).
//
// # What is assumed of memberlist
//
// It calls most delegates under its lock, so they never call it back or wait. It panics for metadata above its limit
// and for a Leave after Shutdown, so updateMeta checks the size and a pool is closed once. These faults are worked around:
//
//   - It ignores a node's new address while probes of the old one succeed (TestGossip_FollowsANodeThatCrashedAndMoved).
//   - It panics for a genuine packet with another version of encryption (TestGossip_DropsAPacketWithADamagedVersion).
//   - UpdateNode loses against a concurrent refutation, so gossip.run checks the result.
//
// # Assumptions and limits
//
// The secret grants full access and should be long and random. A Keyring can also require
// certificates, and holds several secrets during a rotation. Clocks must run at similar rates but need
// not show the same time. A majority of the voters' disks must not be lost at once. If that happens,
// ForceBoot lets one member continue, with a term and index so far ahead that all others install its
// snapshot (era.go). In a two-node cluster only one node votes, and the other cannot continue without it; a
// witness solves that.
package cluster
