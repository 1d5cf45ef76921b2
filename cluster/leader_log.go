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

// serviceProposals is where the leader takes bundles.
const serviceProposals = "proposals"

// leaderLog takes what is to go into the log of whoever leads.
type leaderLog interface {
	// send takes a bundle. Bundles arrive in order, or the connection is broken.
	send(bundle []byte) error
	// broken is closed when a bundle may have been lost, or the leader is another one.
	broken() <-chan struct{}
	// close ends the connection.
	close()
}

// remoteLog is a connection to the leader. Bundles go over it, with their length before them;
// nothing comes back. The leader closes it when it cannot say of a bundle that it was committed.
type remoteLog struct {
	conn net.Conn
	gone chan struct{}
}

// newRemoteLog sends over conn to the node that leads until led is closed; stop ends that watch.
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
	if _, err := l.conn.Write(head); err != nil {
		return err
	}
	_, err := l.conn.Write(bundle)
	return err
}

func (l *remoteLog) broken() <-chan struct{} { return l.gone }

func (l *remoteLog) close() {
	l.conn.Close()
	<-l.gone
}

// localLog is the log of this node, while that leads.
type localLog struct {
	raft *raft.Raft
	log  *raftLog
	wait *sync.WaitGroup // for Raft's answers
	gone chan struct{}
	once sync.Once
}

func (n *Node) newLocalLog() *localLog {
	return &localLog{raft: n.consensus(), log: n.raftLog, wait: &n.running, gone: make(chan struct{})}
}

// errFull is why a leader takes no bundle. It can lead on: Raft's own entries find room.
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

// openLeaderLog connects to the log of the present leader.
func (n *Node) openLeaderLog(ctx context.Context) (leaderLog, error) {
	leader, _ := n.leaderNow()
	switch leader {
	case "":
		return nil, ErrNoLeader
	case n.config.ID:
		return n.newLocalLog(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	conn, err := n.dial(ctx, leader, serviceProposals)
	if err != nil {
		return nil, err
	}
	led, stop := n.whileLeads(leader)
	return newRemoteLog(conn, led.Done(), stop), nil
}

// serveProposals takes bundles of another member for as long as they can be committed.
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
	readBundles(conn, to.send)
}

// readBundles hands what comes over a remoteLog to take, until that fails.
func readBundles(conn net.Conn, take func(bundle []byte) error) error {
	for {
		var head [4]byte
		if _, err := io.ReadFull(conn, head[:]); err != nil {
			return err
		}
		n := binary.LittleEndian.Uint32(head[:])
		if n > MaxEntry+bundleSize {
			return fmt.Errorf("a bundle of %d octets", n)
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
