// Package replicas is a model of what may delete a replica's messages: moves, leaving nodes, catching up, and
// restored disks (docs/internals/replication.md §12). It takes from the model of replication that the in-sync nodes
// act as one, so a change reaches all their disks in one step.
//
// A queue has two replicas on three nodes, and confirms with one. It begins with a backlog of one message. The
// invariants are about confirmed messages that no consumer has settled:
//
//   - The cluster never deletes a message from its last disk.
//   - Until a disk is restored, it never deletes one from its second last disk either.
//
// The removal of a node and the restoring of a disk are not steps of the cluster.
package replicas
