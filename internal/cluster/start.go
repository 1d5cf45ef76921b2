package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// Start opens the node's ports and returns. Discovery, and then joining or bootstrapping a cluster,
// continue in the background. Registered waits for them. Start fails for a copy of a running node (copy.go).
func Start(config Config) (*Node, error) {
	if err := config.complete(); err != nil {
		return nil, err
	}
	n := &Node{config: config, log: config.Log, gate: make(chan struct{}), ended: make(chan struct{})}
	n.clock = newClock(config.uptime)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.names = &names{ctx: n.ctx, lookup: config.Network.Lookup, hosts: map[string]*hostName{}}
	if err := n.open(); err != nil {
		n.cancel()
		return nil, errors.Join(err, n.release())
	}
	n.running.Go(n.run)
	return n, nil
}

// open opens the node's files and ports.
func (n *Node) open() error {
	if err := n.openFiles(); err != nil {
		return err
	}
	if err := n.refuseCopy(); err != nil {
		return err
	}
	n.fsm = newFSM(n.config.Machine, n.config.ID, n.process, n.log)
	n.proposals = newProposals(n.config.ID, n.process)
	n.session = newSession(n.clock, func() heartbeat {
		return heartbeat{Applied: n.fsm.index(), Serving: n.serving.Load() && !n.excused.Load(), Draining: n.draining.Load()}
	})
	n.streams = newStreams(n.config.Network, n.config.Keyring, n.log)
	n.streams.self, n.streams.allow, n.streams.met, n.streams.encrypt = n.introduction, n.allow, n.met, n.config.Encrypt
	n.streams.checkRelease = n.checkPeer
	n.streams.handleCommands(n.config.Commands)
	n.transport = newRaftTransport(n.config.ID, n.streams, n.dial, n.full, n.libraryLogger())
	n.transport.replicates, n.transport.isPast, n.transport.knowsTerm = n.replicatesTo, n.isPastSnapshot, n.knowsTerm
	n.transport.vetSnapshot, n.transport.vetRequest = n.vetSnapshot, n.vetRequest
	n.transport.stampedProgress, n.transport.markedProgress = n.stampedProgress, n.markedProgress
	n.transport.vetCandidate = n.vetCandidate
	n.transport.guard(&n.branch)
	n.commits = &commitNotifier{id: n.config.ID, transport: n.transport, toNotify: make(chan raft.ServerID), sending: map[raft.ServerID]bool{}}
	n.fsm.outcome = func(serial uint64, o outcome) {
		if o.err == nil {
			n.session.want(o.index) // with the heartbeat that reports the entry, which saves the proposer another
		}
		n.proposals.outcome(serial, o)
	}
	n.fsm.restored = func() { n.proposals.restored(n.fsm.done) }
	n.fsm.checkSnapshot = func(s *snapshotHeader) error { return cmp.Or(n.checkEra(s), n.checkTerms(s)) }
	n.fsm.changed = n.changes.notify
	n.fsm.fatal = n.end
	n.fsm.configured = n.announceConfiguration
	n.fsm.committed = func(index, term uint64) {
		n.fsm.stopped = !n.branch.advance(n.fsm.progress(index, term))
		if n.fsm.lastChange() == index {
			n.progressed.notify()
		}
		if r := n.consensus(); r != nil {
			n.commits.announce(r, index, term)
		}
		n.notifyLeader()
	}
	n.formation = n.newFormation()
	n.streams.handle(serviceMeet, n.serveMeet)
	n.streams.handle(serviceOpinion, n.serveOpinion)
	n.streams.handle(serviceSession, n.serveSession)
	n.streams.handle(serviceProposals, n.serveProposals)
	return n.listen()
}

// openFiles opens the Raft log and snapshots, and assigns the process number. A damaged log is set
// aside: the node has lost state that it acknowledged, so it must resync from the other members.
func (n *Node) openFiles() error {
	fs, dir := n.config.FS, n.config.Dir
	err := disk.Retry(n.openLog)
	if errors.Is(err, errDamaged) {
		n.log.Error("the Raft log is damaged; setting it aside and resyncing from the other members", "dir", dir, "err", err)
		if err = setAside(fs, dir); err == nil {
			err = n.openLog()
		}
	}
	if err == nil && n.raftLog.has(keyForked) {
		err = n.setBranchAside()
	}
	if err != nil {
		return err
	}
	known, _ := n.raftLog.Get([]byte(keyProgress))
	n.branch.known.Store(&known)
	n.branch.onAbandon = n.leaveBranch
	n.raftLog.progress = n.branch.encoded
	if cluster, err := n.raftLog.Get([]byte(keyCluster)); err == nil {
		n.cluster = string(cluster)
	}
	n.loadAddresses()
	last, _ := n.raftLog.GetUint64([]byte(keyProcess))
	n.process = max(last+1, uint64(time.Now().UnixMilli()))
	return n.raftLog.append(true, func(b []byte) ([]byte, error) {
		b = appendSet(b, keyProcess, binary.LittleEndian.AppendUint64(nil, n.process))
		return n.noteFound(b, last), nil
	})
}

// openLog opens both the Raft log and its snapshots, or neither.
func (n *Node) openLog() error {
	log, err := openRaftLog(n.config.FS, n.config.Dir, writeLimit, n.fatal)
	if err != nil {
		return err
	}
	if n.snapshots, err = openSnapshots(n.config.FS, n.config.Dir, log); err != nil {
		return errors.Join(err, log.Close())
	}
	n.raftLog = log
	return nil
}

// listen opens the ports. Connections are not served until gossip is running, because replies use its
// data.
func (n *Node) listen() error {
	self := nodeMeta{Cluster: n.clusterID(), Name: n.config.Name, Version: n.config.Version, News: make([]byte, MaxNews)}
	if _, err := self.encode(); err != nil { // check that the metadata fits with the largest news
		return err
	}
	self.News = nil
	udp, err := n.bind(n.listenAddress())
	if err != nil {
		return err
	}
	n.bound = n.listener.Addr().String() // a name may resolve to more addresses than the one bound
	port := &gossipPort{streams: n.streams, socket: udp, advertised: n.gossipAddress, route: n.route, dial: n.dialGossip}
	n.gossip = newGossip(n.config.ID, self, port, &n.contacts, n.log, n.changes.notify)
	port.hasMoved = n.gossip.hasMoved
	if err := n.gossip.start(); err != nil {
		return err
	}
	n.streams.listen(n.listener)
	return nil
}

// bindAttempts is how many ports are tried for port 0. The system picks one that is free for TCP, but its UDP
// port may be taken.
const bindAttempts = 100

// bind opens the node's listener, and returns its socket for datagrams.
func (n *Node) bind(address string) (net.PacketConn, error) {
	host, port, _ := net.SplitHostPort(address)
	for attempt := 1; ; attempt++ {
		listener, err := n.config.Network.Listen(address)
		if err != nil {
			return nil, err
		}
		_, bound, _ := net.SplitHostPort(listener.Addr().String())
		udp, err := n.bindDatagrams(net.JoinHostPort(host, bound))
		if err == nil {
			n.listener = listener
			return udp, nil
		}
		_ = listener.Close()
		if port != "0" || attempt == bindAttempts {
			return nil, err
		}
	}
}

// bindDatagrams opens the UDP port of address. It refuses the last port, which reply.Leader could not name.
func (n *Node) bindDatagrams(address string) (net.PacketConn, error) {
	if _, err := shiftPort(address, 1); err != nil {
		return nil, err
	}
	return n.config.Network.ListenPacket(address)
}

// release closes everything that open opened.
func (n *Node) release() error {
	n.names.asking.Wait()
	var err error
	if n.gossip != nil {
		err = errors.Join(err, n.gossip.close())
	}
	if n.transport != nil {
		err = errors.Join(err, n.transport.Close())
		n.transport.CloseStreams()
	}
	if n.streams != nil {
		err = errors.Join(err, n.closePorts())
	}
	if n.raftLog != nil {
		err = errors.Join(err, n.raftLog.Close())
	}
	return err
}

// run joins or bootstraps a cluster and then starts the member's background tasks.
func (n *Node) run() {
	n.running.Go(n.rejoinGossip)
	if n.clusterID() == "" && n.raftLog.has(keyDamaged) {
		if err := n.obeyForceBoot(); err != nil {
			n.fail(err)
			return
		}
	}
	if n.clusterID() == "" {
		if err := n.form(); err != nil {
			n.fail(err)
			return
		}
		n.joined = true
	}
	if err := n.obeyForceBoot(); err != nil {
		n.fail(err)
		return
	}
	if err := n.startRaft(); err != nil {
		n.fail(err)
		return
	}
	n.running.Go(func() { n.proposals.run(n.ctx, n.openLeaderLog, &n.changes) })
	n.running.Go(n.keepLeadership)
	n.running.Go(n.keepSession)
	n.running.Go(n.keepPace)
	n.running.Go(n.keepRegistered)
	n.running.Go(n.surveyVoters)
	n.running.Go(n.keepProgress)
	n.running.Go(n.keepMembership)
	n.running.Go(n.keepLogShort)
	n.running.Go(n.watch)
	n.running.Go(n.keepOutage)
	n.running.Go(n.endDeadConnections)
}

// end fails the start of a node, or is fatal if the node is already a member.
func (n *Node) end(err error) {
	n.fail(err)
	if n.isMember() {
		n.fatal(err)
	}
}

// fail records that the node cannot become a member, and unblocks Registered.
func (n *Node) fail(err error) {
	if n.ctx.Err() != nil {
		err = ErrClosed
	} else if !n.isMember() {
		n.log.Error("this node cannot become a member of a cluster", "err", err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.failure == nil {
		n.failure = err
		close(n.ended)
	}
}
