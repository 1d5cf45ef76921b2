package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/tick"
)

// grayCluster is a testCluster with Config.Failover, firewalls and disks that can be slowed.
type grayCluster struct {
	*testCluster
	all []*testNode

	wall    sync.Mutex
	refused map[link]bool
	open    map[link][]net.Conn
	syncs   [5]atomic.Int64 // extra time of a sync, by node
	delays  [5]atomic.Int64 // extra time of a write to or from a node
	dialing atomic.Int64    // extra time of a dial
}

// walled is a host's network behind the firewall of a grayCluster.
type walled struct {
	Network
	g  *grayCluster
	ip string
}

func (h walled) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	pass(time.Duration(h.g.dialing.Load()))
	conn, err := h.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	h.g.wall.Lock()
	defer h.g.wall.Unlock()
	l := link{h.ip, host}
	if h.g.refused[l] {
		conn.Close()
		return nil, syscall.ECONNREFUSED
	}
	h.g.open[l] = append(h.g.open[l], conn)
	return delayed{conn, h.g, l}, nil
}

// delayed is a connection over a link that can be slowed.
type delayed struct {
	net.Conn
	g *grayCluster
	l link
}

func (c delayed) Write(p []byte) (int, error) {
	for _, ip := range []string{c.l.from, c.l.to} {
		pass(time.Duration(c.g.delays[ip[len(ip)-1]-'1'].Load()))
	}
	return c.Conn.Write(p)
}

// refuse resets the connections between two nodes. Until allow is called, from cannot dial to.
func (g *grayCluster) refuse(from, to *testNode) {
	g.wall.Lock()
	defer g.wall.Unlock()
	l := link{hostOf(from.config.Name), hostOf(to.config.Name)}
	g.refused[l] = true
	for _, conn := range slices.Concat(g.open[l], g.open[link{l.to, l.from}]) {
		conn.Close()
	}
}

func (g *grayCluster) allow() {
	g.wall.Lock()
	defer g.wall.Unlock()
	clear(g.refused)
}

const testExpiry = 20 * time.Second

// quick gives a node the split fence.
func (g *grayCluster) quick(c *Config) {
	c.Network = walled{c.Network, g, hostOf(c.Name)}
	c.Failover = Failover{
		ExpireAfter: testExpiry,
		Suspend:     func(id string, process uint64) []byte { return fmt.Appendf(nil, "suspend: %s %d", id, process) },
		Expire: func(id string, process uint64) []byte {
			if line := fmt.Sprintf("expire: %s %d", id, process); !slices.Contains(g.node(c.Name).recorder.lines(), line) {
				return []byte(line)
			}
			return nil
		},
	}
	c.FS = &disk.FaultyFS{FS: c.FS, Before: func(op disk.Op) error {
		if op.Kind == disk.OpSync {
			pass(time.Duration(g.syncs[c.Name[0]-'a'].Load()))
		}
		return nil
	}}
}

// gray runs f on nodes that serve clients. The leader comes first.
func gray(t *testing.T, size int, f func(t *testing.T, g *grayCluster, nodes []*testNode)) {
	t.Helper()
	inMemory(t, func(t *testing.T, w *testCluster) {
		g := &grayCluster{testCluster: w, refused: map[link]bool{}, open: map[link][]net.Conn{}}
		w.adjust = g.quick
		for _, name := range "abcde"[:size] {
			g.all = append(g.all, w.start(string(name), expect(size)))
		}
		w.ready(g.all...)
		for _, n := range g.all {
			if err := n.Serve(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		pass(10 * time.Second)
		leader := w.leader(g.all...)
		f(t, g, append([]*testNode{leader}, others(leader, g.all...)...))
	})
}

// count returns how many of n's entries are of a kind and concern another node.
func (n *testNode) count(kind string, about *testNode) int {
	return strings.Count(strings.Join(n.recorder.lines(), "\n"), kind+": "+about.config.ID)
}

// took returns the simulated time of a proposal.
func (n *testNode) took(t *testing.T, line string) time.Duration {
	t.Helper()
	began := time.Now()
	n.propose(t, "%s", line)
	return time.Since(began)
}

func TestFailover_KilledProcessIsGoneAtOnce(t *testing.T) {
	for _, c := range []struct{ size, victim int }{{3, 0}, {3, 1}, {5, 0}} {
		gray(t, c.size, func(t *testing.T, g *grayCluster, nodes []*testNode) {
			victim, left := nodes[c.victim], nodes[2]
			term := left.Status().Term
			go victim.kill()
			if took := left.took(t, "after"); took > 200*time.Millisecond {
				t.Errorf("%+v: a proposal takes %s", c, took)
			}
			pass(50 * time.Millisecond)
			if left.count("suspend", victim) != 1 || left.count("expire", victim) != 1 || left.Status().Term > term+1 {
				t.Errorf("%+v: after %d elections: %q", c, left.Status().Term-term, left.recorder.lines())
			}
		})
	}
}

func TestFailover_SilentProcessExpiresLate(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		leader, silent := nodes[0], nodes[1]
		for _, expiries := range []int{0, 1} { // a return starts the time anew
			g.cut(silent.config.Name)
			pass(testExpiry - 2*time.Second + time.Duration(expiries)*4*time.Second)
			if leader.count("suspend", silent) != expiries+1 || leader.count("expire", silent) != expiries {
				t.Fatalf("%q", leader.recorder.lines())
			}
			g.network.Mend()
			g.until("it is back", silent.Leased)
		}
	})
}

func TestFailover_SilentProcessExpiresWhenItsPortRefuses(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		g.cut(nodes[1].config.Name)
		pass(5 * time.Second)
		go nodes[1].kill()
		pass(time.Second)
		g.network.Mend()
		if pass(2 * time.Second); nodes[0].count("expire", nodes[1]) != 1 {
			t.Errorf("%q", nodes[0].recorder.lines())
		}
	})
}

// A process that only the leader cannot reach is fenced, but not taken for gone. Proposals wait until its
// lease has expired, which is at most leaseTime after the fence.
func TestFailover_FalseRefusal(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		leader, refused := nodes[0], nodes[1]
		g.refuse(refused, leader)
		g.refuse(leader, refused)
		pass(100 * time.Millisecond)
		if leader.count("suspend", refused) != 1 || !refused.Leased() {
			t.Fatalf("it is not fenced during its lease: %q", leader.recorder.lines())
		}
		if took := nodes[2].took(t, "after"); refused.Leased() || took > leaseTime+leaseMargin {
			t.Errorf("after a proposal of %s, the process that lacks it has a lease: %t", took, refused.Leased())
		}
		pass(10 * time.Second)
		if leader.count("expire", refused) != 0 || leader.leadershipNow() == nil || leader.Status().Term != nodes[2].Status().Term {
			t.Errorf("%+v, %q", leader.Status(), leader.recorder.lines())
		}
	})
}

func TestFailover_RepeatedRefusalsDoNotFlap(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		leader, refused := nodes[0], nodes[1]
		for range 10 {
			g.refuse(leader, refused)
			pass(300 * time.Millisecond)
			g.allow()
			pass(5 * time.Second)
		}
		if fences := leader.count("suspend", refused); fences > 1 || !refused.Leased() {
			t.Errorf("%d fences", fences)
		}
	})
}

// The other members keep their leases while a silent leader is replaced, whenever the silence begins.
func TestFailover_SilentLeaderCostsNoLease(t *testing.T) {
	for phase := time.Duration(0); phase < heartbeatInterval; phase += 100 * time.Millisecond {
		gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
			pass(time.Second + phase)
			g.cut(nodes[0].config.Name)
			for since := time.Duration(0); since < 4*time.Second; since += 20 * time.Millisecond {
				if pass(20 * time.Millisecond); !nodes[1].Leased() || !nodes[2].Leased() {
					t.Fatalf("a member has no lease %s after the cut", since)
				}
			}
		})
	}
}

// Links that are all slow shorten the leases, but are no reason for an election.
func TestFailover_SlowLinksKeepTheLeader(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		term := nodes[0].Status().Term
		for i := range nodes {
			g.delays[i].Store(int64(120 * time.Millisecond))
		}
		if pass(20 * time.Second); nodes[0].Status().Term != term {
			t.Errorf("%+v", nodes[0].Status())
		}
	})
}

// Requests that overlap on a slow link need more connections. The leader stays while those are made.
func TestFailover_SlowDialsKeepTheLeader(t *testing.T) {
	for range 5 { // the library's heartbeats have random times
		gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
			term := nodes[0].Status().Term
			nodes[0].transport.CloseStreams()
			nodes[0].transport.heartbeats.CloseStreams()
			pass(leaderTick)
			g.dialing.Store(int64(electionTimeout))
			for i := range nodes {
				g.delays[i].Store(int64(120 * time.Millisecond))
			}
			pass(3 * time.Second)
			if nodes[0].Status().Term != term {
				t.Errorf("%+v", nodes[0].Status())
			}
		})
	}
}

func TestPastDeadConnections(t *testing.T) {
	for _, c := range []struct {
		err   error
		tries int
	}{{nil, 1}, {syscall.ECONNREFUSED, 1}, {io.EOF, pooledConnections + 1}, {syscall.EPIPE, pooledConnections + 1}} {
		tries := 0
		if err := pastDeadConnections(func() error { tries++; return c.err }); err != c.err || tries != c.tries {
			t.Errorf("%v: %d tries end with %v", c.err, tries, err)
		}
	}
}

func TestFailover_OneRefusedVoterDoesNotDeposeTheLeader(t *testing.T) {
	for _, refused := range []int{1, 2} { // one of them would be the candidate
		gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
			term := nodes[0].Status().Term
			g.refuse(nodes[refused], nodes[0])
			if pass(10 * time.Second); nodes[0].leadershipNow() == nil || nodes[0].Status().Term != term {
				t.Errorf("%+v", nodes[0].Status())
			}
		})
	}
}

func TestCandidate(t *testing.T) {
	able := func(id string, last uint64) opinion {
		return opinion{id: id, Last: last, Term: 1, Refused: true, Eligible: true}
	}
	for want, all := range map[string][]opinion{
		"a": {able("a", 9), able("b", 8)},
		"b": {able("a", 9), able("b", 9), {id: "c", Last: 9, Refused: true}, {id: "d", Last: 9, Eligible: true}},
		"":  {able("a", 9), {id: "b", Campaign: true}},
	} {
		if got := candidate(all, 1); got != want {
			t.Errorf("%q stands, not %q", got, want)
		}
	}
}

func TestFence_DoesNotWaitForATick(t *testing.T) {
	gray(t, 3, func(t *testing.T, g *grayCluster, nodes []*testNode) {
		pass(2 * time.Second)
		<-tick.Next(leaderTick)
		nodes[1].session.sendNow()
		pass(leaderTick / 10)
		g.cut(nodes[1].config.Name)
		pass(silenceLimit + leaderTick/4)
		if nodes[0].count("suspend", nodes[1]) == 0 {
			t.Error("the silent node is not fenced")
		}
	})
}
