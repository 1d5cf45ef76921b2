package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"amqpd/broker"
	"amqpd/disk"
)

// joinFile is the file in the data directory with the host:port that join_cluster named. The node joins at its
// next start, which may be in another process. The file stays until a reset, because a name still leads to the
// cluster after all addresses have changed.
const joinFile = "join_cluster"

// writeJoin makes the file, whole or not at all.
func writeJoin(dataDir, address string) error {
	path := filepath.Join(dataDir, joinFile)
	f, err := os.Create(path + ".new")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, address)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return disk.SystemFS{}.SyncDir(dataDir)
}

// removeJoin removes the file, if there is one.
func removeJoin(dataDir string) error {
	if err := os.Remove(filepath.Join(dataDir, joinFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// readJoin returns the address in the file, "" without a file. pending says that the node has not joined yet.
func readJoin(dataDir string) (address string, pending bool, err error) {
	path := filepath.Join(dataDir, joinFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	} else if err != nil {
		return "", false, err
	}
	address = strings.TrimSpace(string(text))
	if _, _, err := net.SplitHostPort(address); err != nil {
		return "", false, mistake{fmt.Errorf("%s should hold the host:port of a node to join; correct or delete it", path)}
	}
	member, err := broker.IsMember(dataDir)
	return address, !member, err
}

// whomToJoin returns Join and Expect of the cluster's node. Until a join_cluster is done, its node counts instead of
// the settings, and this one does not found a cluster without it.
func (s *clusterSettings) whomToJoin(dataDir string) (join []string, expect int, err error) {
	told, pending, err := readJoin(dataDir)
	switch {
	case pending && s.expect == 1:
		return []string{told}, 0, err
	case pending:
		return []string{told}, s.expect, err
	case told != "":
		return append(slices.Clone(s.others()), told), s.expect, err
	}
	return s.others(), s.expect, err
}

// refuseAloneAfterJoin keeps a node from running alone that was told to join a cluster and has not done so yet.
func refuseAloneAfterJoin(dataDir string) error {
	if told, pending, _ := readJoin(dataDir); pending {
		return fmt.Errorf("join_cluster told this node to join %s, which needs cluster-listen and cluster-secret; to run alone, delete %s", told, filepath.Join(dataDir, joinFile))
	}
	return nil
}
