// Package meta is the deterministic state machine for the definitions of a node or cluster: virtual
// hosts, users, permissions, exchanges, queues, bindings, policies, parameters and limits.
//
// # Terms
//
//   - A command is one requested change ([PutQueue], [Bind], ...). Commands can be encoded, for
//     sending and logging.
//   - To apply a command is to execute it. The outcome depends only on the state and the command:
//     there is no clock, randomness, I/O or unordered iteration. Machines that apply the same commands
//     in the same order are equal.
//   - A change is one key with its new value, or with no value for a deletion. A command's changes are
//     what a durable store must write to recover the same state.
//   - A record is the encoded object stored under a key.
//   - A view is an immutable snapshot of the entire state.
//   - Durable objects survive a restart. They are the durable exchanges and queues, the bindings
//     between two durable ends, and all objects of other kinds. Only durable objects produce changes.
//   - A node is a cluster member, identified by its disk. It is alive between [RegisterNode] and
//     [FenceNode] or [SuspendNode].
//   - A placement says which nodes hold replicas of a queue, which of them are in sync, and which is
//     the leader. Policies and queue arguments determine the number of replicas.
//
// A standalone node has no nodes or placements in its state; the first RegisterNode gives every queue
// a placement. Nodes and placements appear in DumpAll but not in Dump, and produce no changes, because
// the Raft log stores them rather than the node's message store.
//
// # Overview
//
//	command ── Encode ──▶ bytes ── (a log, other nodes) ── Decode ──▶ command
//	                                                                    │
//	                                                               State.Apply
//	                                                                    │
//	          old View ◀── readers may keep it indefinitely             ├─▶ new View
//	                                                                    │
//	key/value store ◀── Result.Changes ─────────────────────────────────┤
//	brokers' queues and routers ◀── Result.Added, Result.Removed ───────┘
//
//	restart:  store ── State.Load(key, value) for each ──▶ State.Loaded
//	snapshot: View.Dump (durable only) or View.DumpAll ──▶ the same pairs
//
// A View consists of a few persistent B-trees. Applying a command copies the O(log n) tree nodes on
// the path to each change, and publishes the new roots with one atomic store. Readers take no lock and
// never wait, and their view stays unchanged even while they iterate over a million bindings.
//
// # Policies
//
// This package never matches policy patterns. A pattern can take milliseconds for each of thousands of
// names, and commands are applied serially, on every node and again during log replay. Instead, a
// declaring command carries the policies that its proposer has matched ([Found]). Their replication
// settings are kept in the placement as a [Wish], for use when nodes join and leave.
//
// A policy command changes only the policy. The proposer then sends [AimQueues] in batches until
// [View.Aims] finds nothing more to do. Found and AimQueues both carry a checksum of the policies that
// were matched. If the policies have changed since, a new queue starts without a policy, and AimQueues
// is refused and must be recomputed. Refusing the declaration as well would block clients for as long
// as policies keep changing.
//
// # Scope
//
// [Import] and [Export] convert between the state and RabbitMQ's definitions JSON.
//
// The package stores no messages, does not check the caller's permissions or validate queue arguments,
// and does no disk or network I/O. It does refuse any command that would leave the state inconsistent.
package meta
