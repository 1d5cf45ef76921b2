package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

const (
	// forceBootLead is added to the term and index of a force-booted node. If the other members
	// return, they adopt its state, whatever they have committed in the meantime. See era.go.
	forceBootLead = 1 << 32
	// forceBootTimeout is how long a node looks for a leader before it force-boots.
	forceBootTimeout = 3 * silenceLimit
)

// forceBootName is the marker file, next to the Raft log, that requests a force boot.
const forceBootName = "force_boot"

// ForceBoot makes a member's next start continue without the other members, as the only voter, if it
// finds no leader. It is for a cluster that has permanently lost most of its voters. A member with a
// damaged Raft log continues with the readable part. dir is the member's Config.Dir; the error is
// fs.ErrNotExist if dir does not exist. The request lapses as soon as the member reaches a leader.
func ForceBoot(fs disk.FS, dir string) error {
	if _, err := fs.List(dir); err != nil {
		return err
	}
	return createMarker(fs, dir, forceBootName)
}

// createMarker durably creates an empty file.
func createMarker(fs disk.FS, dir, name string) error {
	f, err := fs.Create(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), fs.SyncDir(dir))
}

// obeyForceBoot carries out a pending ForceBoot request and removes the marker.
func (n *Node) obeyForceBoot() error {
	fs, path := n.config.FS, filepath.Join(n.config.Dir, forceBootName)
	switch f, err := fs.Open(path); {
	case errors.Is(err, iofs.ErrNotExist):
		return nil
	case err != nil:
		return err
	default:
		_ = f.Close()
	}
	n.log.Info("force_boot: looking for a cluster leader before continuing without the other members", "for", forceBootTimeout)
	if !n.findsLeader() {
		if err := n.forceBoot(); err != nil {
			return err
		}
	}
	return errors.Join(fs.Remove(path), fs.SyncDir(n.config.Dir))
}

// dropForceBoot removes a request that was made while this process waited for its cluster, which has now returned. If the request
// stayed, a restart during some later partition would force a boot, and take the healthy majority back to this node's state.
func (n *Node) dropForceBoot() error {
	fs := n.config.FS
	names, err := fs.List(n.config.Dir)
	if err != nil || !slices.Contains(names, forceBootName) {
		return err
	}
	n.log.Info("force_boot is no longer needed, because the cluster has a leader again; the request is withdrawn")
	return errors.Join(fs.Remove(filepath.Join(n.config.Dir, forceBootName)), fs.SyncDir(n.config.Dir))
}

// findsLeader reports whether the node's cluster has a reachable leader. If the node has lost its
// cluster ID, any cluster counts.
func (n *Node) findsLeader() bool {
	cluster := n.clusterID()
	for began := time.Now(); time.Since(began) < forceBootTimeout && n.ctx.Err() == nil; n.pause(discoveryPause) {
		others, _ := n.formation.discover(n.ctx)
		i := slices.IndexFunc(others, func(r *reply) bool { return r.Leader != "" && (cluster == "" || r.Cluster == cluster) })
		if i >= 0 {
			n.log.Info("force_boot has nothing to do: the cluster has a leader", "according_to", others[i].Name)
			return true
		}
	}
	return false
}

// forceBoot makes this member the only voter, with the state from its entire Raft log. The others
// remain members and become voters again when they return.
func (n *Node) forceBoot() error {
	if n.ctx.Err() != nil {
		return ErrClosed
	}
	cluster, replay := n.clusterID(), n.replay
	if cluster == "" {
		r, err := readSalvaged(n.config.FS, n.config.Dir)
		if err != nil {
			return err
		}
		cluster, replay = r.cluster(), func() (raft.Log, error) { return n.replaySalvaged(r) }
	}
	last, err := replay()
	if err != nil {
		return err
	}
	term, err := n.raftLog.GetUint64([]byte(keyTerm))
	if err != nil && !errors.Is(err, errNotFound) {
		return err
	}
	term = max(term, last.Term) + forceBootLead
	if n.config.UsedEra != nil {
		term = max(term, (n.config.UsedEra()+1)*forceBootLead)
	}
	var configuration raft.Configuration
	var lost []string
	for _, id := range slices.Sorted(maps.Keys(n.fsm.memberStates())) {
		server := raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id), Suffrage: raft.Nonvoter}
		if id == n.config.ID {
			server.Suffrage = raft.Voter
		} else {
			lost = append(lost, n.fsm.name(id))
		}
		configuration.Servers = append(configuration.Servers, server)
	}
	n.fsm.endEra(&last)
	if n.config.Forced != nil {
		n.config.Forced()
	}
	eras := eraOfTerm(term) - eraOfEntry(last.Index, last.Term) // more than one if the node has heard of an era without joining it
	index := last.Index + eras*forceBootLead
	n.fsm.advance(index)
	n.branch.advance(n.fsm.progress(index, term)) // a new era, because other nodes may have committed other entries
	if err := n.writeSnapshot(index, term, configuration); err != nil {
		return err
	}
	err = n.raftLog.append(true, func(b []byte) ([]byte, error) {
		b = appendSet(b, keyTerm, binary.LittleEndian.AppendUint64(nil, term))
		b = appendSet(b, keyProgress, n.branch.encoded())
		return appendSet(b, keyCluster, []byte(cluster)), nil // from here on, the node starts as a normal member
	})
	if err != nil {
		return err
	}
	if err := n.enter(cluster); err != nil {
		return err
	}
	n.log.Warn("force_boot: this node continues as the only voter; changes that it had not received are lost", "others", lost)
	return n.raftLog.DeleteRange(0, last.Index)
}

// replay applies the latest snapshot and the rest of the Raft log to the machine, and returns the last
// entry.
func (n *Node) replay() (last raft.Log, err error) {
	list, err := n.snapshots.List()
	if err != nil {
		return last, err
	}
	if len(list) > 0 {
		if last, err = n.replaySnapshot(n.snapshots, list[0].ID); err != nil {
			return last, err
		}
	}
	end, err := n.raftLog.LastIndex()
	for index := last.Index + 1; err == nil && index <= end; index++ {
		if err = n.raftLog.GetLog(index, &last); err != nil {
			return last, fmt.Errorf("the Raft log is incomplete: %w", err)
		}
		n.replayEntry(&last)
	}
	return last, err
}

// replaySnapshot restores a snapshot into the machine and returns its index and term.
func (n *Node) replaySnapshot(s *snapshots, id string) (at raft.Log, err error) {
	meta, state, err := s.Open(id)
	if err != nil {
		return at, err
	}
	return raft.Log{Index: meta.Index, Term: meta.Term}, errors.Join(n.fsm.restoreSnapshot(state, meta.Term), state.Close())
}

// replayEntry applies one Raft entry to the machine.
func (n *Node) replayEntry(entry *raft.Log) {
	switch entry.Type {
	case raft.LogCommand:
		n.fsm.Apply(entry)
	case raft.LogConfiguration:
		n.fsm.StoreConfiguration(entry.Index, raft.DecodeConfiguration(entry.Data))
	}
}

// writeSnapshot writes a snapshot of the machine's current state.
func (n *Node) writeSnapshot(index, term uint64, configuration raft.Configuration) error {
	now, err := n.fsm.Snapshot()
	if err != nil {
		return err
	}
	sink, err := n.snapshots.Create(raft.SnapshotVersionMax, index, term, configuration, index, nil)
	if err != nil {
		return err
	}
	if err := now.Persist(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
