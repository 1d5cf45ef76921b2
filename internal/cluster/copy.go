package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
)

// People clone the disks of a cluster for staging, or to rehearse a restore. A clone knows the addresses of the original nodes, and
// if it has their secret too, the originals take it for a member that has restarted. Its process is the newest, so the originals
// would give way to it.
//
// So before a member opens its ports, it looks for its own ID at the address that it last registered. After a move, or a swap of
// addresses, nobody with that ID answers there. If somebody does, this node is the copy, and does not start.
//
// A service manager starts the copy again and again, and one of those starts would fall into a restart of the original. So the
// copy records the result in a file, and stays down for as long as it has the secret that its original accepts.

// copyPrefix begins the name of that file, which is next to the Raft log. The label of the secret follows.
const copyPrefix = "copy-"

// refuseCopy returns an error if this node's data directory is a copy of that of a node which it could disturb.
func (n *Node) refuseCopy() error {
	fs, dir := n.config.FS, n.config.Dir
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, k := range n.config.Keyring.all() {
		if name := copyPrefix + k.label; slices.Contains(names, name) {
			return copyError("was running at an earlier start of this node", filepath.Join(dir, name))
		}
	}
	address := n.registeredAddress()
	for _, k := range n.config.Keyring.all() {
		if address == "" || !n.originalAnswers(address, k.label) {
			continue
		}
		if err := createMarker(fs, dir, copyPrefix+k.label); err != nil {
			n.log.Warn("cannot record that this data directory is a copy", "err", err)
		}
		return copyError("is running at "+address, filepath.Join(dir, copyPrefix+k.label))
	}
	return nil
}

// copyError tells the operator of a copy what to do. seen completes a sentence about the original.
func copyError(seen, marker string) error {
	return fmt.Errorf("this data directory is a copy of that of another node, which %s, and the copy would disturb that node's cluster: "+
		"to run a clone, give it another cluster-secret; to replace the original, stop the original for good and delete %s", seen, marker)
}

// originalAnswers reports whether a process with this node's ID answers at address, to the secret with the given label.
func (n *Node) originalAnswers(address, label string) bool {
	s := newStreams(n.config.Network, n.config.Keyring, n.log)
	s.self = func() introduction { return introduction{Cluster: n.clusterID()} } // with no ID or address for the peer to remember
	ctx, cancel := context.WithTimeout(n.ctx, answerTimeout)
	defer cancel()
	conn, err := visit(ctx, s, address, request{service: serviceMeet, to: n.config.ID, label: label})
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// registeredAddress returns the address in this node's latest registration, or "" if there is none. Raft has not started yet,
// so the address comes from the files. Raft reports a file that cannot be read.
func (n *Node) registeredAddress() string {
	list, err := n.snapshots.List()
	if err != nil || n.clusterID() == "" {
		return ""
	}
	var snapshotIndex uint64
	if len(list) > 0 {
		snapshotIndex = list[0].Index
	}
	for id, about := range n.loggedRegistrations(snapshotIndex) {
		if id == n.config.ID {
			return about.Address
		}
	}
	if len(list) == 0 {
		return ""
	}
	_, state, err := n.snapshots.Open(list[0].ID)
	if err != nil {
		return ""
	}
	defer state.Close()
	header, err := readSnapshotHeader(state)
	if err != nil || header.Members[n.config.ID] == nil {
		return ""
	}
	return header.Members[n.config.ID].About.Address
}
