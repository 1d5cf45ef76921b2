package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// serviceProposals is the service on which the leader accepts bundles.
const serviceProposals = "proposals"

// leaderLog submits bundles to the current leader's Raft log.
type leaderLog interface {
	// send submits a bundle. Bundles arrive in order unless the connection breaks.
	send(bundle []byte) error
	// broken returns a channel that is closed when a bundle may have been lost or the leader has
	// changed.
	broken() <-chan struct{}
	// close closes the connection.
	close()
}

// remoteLog is a one-way connection to the leader that carries length-prefixed bundles. The leader
// closes it when it cannot confirm that a bundle was committed.
type remoteLog struct {
	conn net.Conn
	gone chan struct{}
}

// newRemoteLog returns a log that sends over conn until led is closed, which signals a leader change.
// It calls stop when it no longer watches led.
func newRemoteLog(conn net.Conn, led <-chan struct{}, stop func()) *remoteLog {
	l := &remoteLog{conn: conn, gone: make(chan struct{})}
	ended := make(chan struct{})
	go func() {
		conn.Read(make([]byte, 1))
		close(ended)
	}()
	go func() {
		defer close(l.gone)
		defer stop()
		select {
		case <-ended:
		case <-led:
			conn.Close()
			<-ended
		}
	}()
	return l
}

func (l *remoteLog) send(bundle []byte) error {
	l.conn.SetWriteDeadline(time.Now().Add(writeLimit))
	head := binary.LittleEndian.AppendUint32(nil, uint32(len(bundle)))
	_, err := l.conn.Write(append(head, bundle...)) // two writes would wake the leader twice
	return err
}

func (l *remoteLog) broken() <-chan struct{} { return l.gone }

func (l *remoteLog) close() {
	l.conn.Close()
	<-l.gone
}

// localLog submits bundles to the local Raft instance while this node is the leader.
type localLog struct {
	raft *raft.Raft
	log  *raftLog
	wait *sync.WaitGroup // tracks the goroutines that wait for Raft futures
	gone chan struct{}
	once sync.Once
}

func (n *Node) newLocalLog() *localLog {
	return &localLog{raft: n.consensus(), log: n.raftLog, wait: &n.running, gone: make(chan struct{})}
}

// errFull means that the leader has no disk space for a bundle. It can stay leader, because Raft's own
// entries use the reserve.
var errFull = errors.New("the disk is full")

func (l *localLog) send(bundle []byte) error {
	if !l.log.ready(len(bundle)) {
		return errFull
	}
	future := l.raft.Apply(bundle, 0)
	l.wait.Go(func() {
		if future.Error() != nil {
			l.once.Do(func() { close(l.gone) })
		}
	})
	return nil
}

func (l *localLog) broken() <-chan struct{} { return l.gone }
func (l *localLog) close()                  {}

// openLeaderLog connects to the current leader's log.
func (n *Node) openLeaderLog(ctx context.Context) (leaderLog, error) {
	leader, _ := n.leaderNow()
	switch leader {
	case "":
		return nil, ErrNoLeader
	case n.config.ID:
		return n.newLocalLog(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := n.dial(ctx, leader, serviceProposals)
	if err != nil {
		return nil, err
	}
	led, stop := n.whileLeads(leader)
	return newRemoteLog(conn, led.Done(), stop), nil
}

// serveProposals accepts bundles from another member until one fails to commit.
func (n *Node) serveProposals(_ Peer, conn net.Conn) {
	to := n.newLocalLog()
	if to.raft == nil {
		return
	}
	over := make(chan struct{})
	defer close(over)
	go func() {
		select {
		case <-to.gone:
			conn.Close()
		case <-over:
		}
	}()
	readBundles(conn, func(bundle []byte) error {
		if err := n.config.Oldest.checkBundle(bundle); err != nil {
			n.streams.rejections.report(conn.RemoteAddr(), oldRelease, "err", err)
			return err
		}
		return to.send(bundle)
	})
}

// readBundles passes each bundle from a remoteLog to take, until reading or take fails.
func readBundles(conn net.Conn, take func(bundle []byte) error) error {
	for {
		var head [4]byte
		if _, err := io.ReadFull(conn, head[:]); err != nil {
			return err
		}
		n := binary.LittleEndian.Uint32(head[:])
		if n > MaxEntry+bundleSize {
			return fmt.Errorf("bundle of %d bytes is too large", n)
		}
		b := make([]byte, n)
		if _, err := io.ReadFull(conn, b); err != nil {
			return err
		}
		if err := take(b); err != nil {
			return err
		}
	}
}
