package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

// situation runs f on a simulated three-node cluster.
func situation(t *testing.T, f func(t *testing.T, w *testCluster, a, b, c *testNode)) {
	t.Helper()
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.three()
		a.propose(t, "before")
		f(t, w, a, b, c)
	})
}

func (w *testCluster) member(of *testNode, name string) Member {
	w.t.Helper()
	members := of.Members()
	if i := slices.IndexFunc(members, func(m Member) bool { return m.Name == name }); i >= 0 {
		return members[i]
	}
	return Member{}
}

// A dead process is fenced early, because its port refuses connections. An unresponsive one gets the
// full timeout.
func TestMembership_Fence(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		began := time.Now()
		c.kill()
		w.until("c is away", func() bool { return !w.member(b, "c").Present })
		if took := time.Since(began); took > 2700*time.Millisecond {
			t.Errorf("a dead process is fenced after %s", took)
		}
		c = w.start("c", nil)
		w.until("c is back", func() bool { return w.member(b, "c").Present })
		began = time.Now()
		w.cut("c")
		w.until("c is away", func() bool { return !w.member(b, "c").Present })
		if took := time.Since(began); took < 2500*time.Millisecond || took > 4*time.Second {
			t.Errorf("a silent process is fenced after %s", took)
		}
		w.network.Mend()
		w.until("c is back", func() bool { return w.member(b, "c").Present })
		w.same(a, b, c)
	})
}

// A fenced process has no lease until it registers again, because proposers do not wait for it in
// between.
func TestMembership_NoLeaseBetweenFenceAndRegistration(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		w.cut("c")
		w.until("c is away", func() bool { return !w.member(b, "c").Present })
		w.network.Mend()
		for fenced := false; !fenced || !w.member(c, "c").Present; pass(100 * time.Microsecond) {
			leased := c.Leased()
			fenced = fenced || !w.member(c, "c").Present
			if leased && !w.member(c, "c").Present {
				t.Fatal("a fenced process has a lease")
			}
		}
		w.until("c has a lease", c.Leased)
	})
}

// Losing the leader costs an election plus the wait for its lease to expire.
func TestMembership_LeaderDies(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		leader := w.leader(a, b, c)
		followers := others(leader, a, b, c)
		began := time.Now()
		leader.kill()
		followers[0].propose(t, "after")
		t.Logf("proposals resume after %s", time.Since(began))
		w.until("the dead one is away", func() bool { return !w.member(followers[0], leader.config.Name).Present })
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("it is fenced after %s", took)
		}
	})
}

// The other members learn of a clean stop immediately, wherever it falls between two ticks.
func TestMembership_Close(t *testing.T) {
	for phase := time.Duration(0); phase < heartbeatInterval; phase += leaderTick / 4 {
		t.Run(phase.String(), func(t *testing.T) { testCloseAfter(t, phase) })
	}
}

func testCloseAfter(t *testing.T, phase time.Duration) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		pass(phase)
		leader := w.leader(a, b, c)
		followers := others(leader, a, b, c)
		began := time.Now()
		leader.Close()
		followers[0].propose(t, "after")
		if took := time.Since(began); took > 500*time.Millisecond || w.member(followers[0], leader.config.Name).Present {
			t.Errorf("the others wait for %s after the leader is stopped, %+v", took, followers[0].Members())
		}
	})
}

// When Propose returns, every serving node has the entry. An unreachable node is waited for until it
// is fenced.
func TestMembership_ProposalsAreEverywhere(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		nodes := []*testNode{a, b, c}
		for _, n := range nodes {
			if err := n.Serve(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		check := func(line string, nodes ...*testNode) {
			t.Helper()
			for _, n := range nodes {
				if !slices.Contains(n.recorder.lines(), line) {
					t.Errorf("%s lacks %q", n.config.Name, line)
				}
			}
		}
		for i := range 30 {
			line := fmt.Sprintf("line %d", i)
			began := time.Now()
			nodes[i%3].propose(t, "%s", line)
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("it takes %s", took)
			}
			check(line, nodes...)
		}
		leader := w.leader(nodes...)
		followers := others(leader, nodes...)
		lost, kept := followers[0], followers[1]
		w.cut(lost.config.Name)
		kept.propose(t, "without one")
		check("without one", leader, kept)
		if w.member(leader, lost.config.Name).Present {
			t.Error("a node that serves clients was not waited for")
		}
		w.until("the other one knows that it is away", func() bool { return !w.member(kept, lost.config.Name).Present })
		w.network.Mend()
		w.until("it is back", func() bool { return w.member(kept, lost.config.Name).Present })
		kept.propose(t, "with all again")
		check("with all again", nodes...)
	})
}

// Without a majority, proposals fail with an error that says whether they may have been applied.
func TestMembership_Minority(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		w.cut("c")
		pass(10 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Propose(ctx, []byte("lost")); !strings.Contains(fmt.Sprint(err), ErrNoLeader.Error()) {
			t.Errorf("%v", err)
		}
		if err := c.Barrier(ctx); err == nil {
			t.Error("Barrier succeeded without a leader")
		}
		if c.LeaseUntil().After(time.Now()) {
			t.Error("it has a lease")
		}
		a.propose(t, "meanwhile")
		w.network.Mend()
		w.until("c is back", func() bool { return w.member(a, "c").Present })
		if lines := w.same(a, b, c); slices.Contains(lines, "lost") || !slices.Contains(lines, "meanwhile") {
			t.Errorf("%q", lines)
		}
	})
}

// All nodes stop, and restart at new addresses that are known only through DNS.
func TestMembership_AllMove(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		for _, n := range []*testNode{a, b, c} {
			n.kill()
		}
		w.network.Names = map[string][]string{"all.example": {"10.0.0.11", "10.0.0.12", "10.0.0.13"}}
		move := func(host string) func(*Config) {
			return func(c *Config) {
				c.Network, c.Listen, c.Join = w.network.Host(host), "0.0.0.0:7946", []string{"all.example:7946"}
			}
		}
		a, b, c = w.start("a", move("10.0.0.12")), w.start("b", move("10.0.0.13")), w.start("c", move("10.0.0.11"))
		w.ready(a, b, c)
		if lines := w.same(a, b, c); !slices.Contains(lines, "before") {
			t.Errorf("%q", lines)
		}
	})
}

// A node that returns at a new address is ready without waiting for gossip to accept the move.
func TestMembership_OneMoves(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		c.kill()
		began := time.Now()
		c = w.start("c", func(c *Config) { c.Network, c.Listen = w.network.Host("10.0.0.33"), "10.0.0.33:7946" })
		w.ready(c)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("it is ready after %s", took)
		}
		w.same(a, b, c)
	})
}

// All nodes stop, and restart without Join, using the stored addresses.
func TestMembership_RememberedAddresses(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		alone := func(c *Config) { c.Join = nil }
		for _, n := range []*testNode{a, b, c} {
			n.kill()
		}
		w.ready(w.start("a", alone), w.start("b", alone), w.start("c", alone))
	})
}

// A node that cannot reach the others still stops promptly.
func TestMembership_CloseAlone(t *testing.T) {
	for _, since := range []time.Duration{time.Minute, 65 * time.Second, 70 * time.Second} {
		situation(t, func(t *testing.T, w *testCluster, a, _, _ *testNode) {
			w.cut("a")
			pass(since)
			began := time.Now()
			if err := a.Close(); err != nil || time.Since(began) > 3*time.Second {
				t.Errorf("%v after %s", err, time.Since(began))
			}
		})
	}
}

// slowStart is a network that runs a callback while a node is opening its ports.
type slowStart struct {
	Network
	meanwhile func()
}

func (s slowStart) ListenPacket(address string) (net.PacketConn, error) {
	s.meanwhile()
	return s.Network.ListenPacket(address)
}

// A request to a member that is still starting is answered once it has started.
func TestMembership_AskedWhileStarting(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, _, c *testNode) {
		c.kill()
		var asking sync.WaitGroup
		w.start("c", func(config *Config) {
			config.Network = slowStart{config.Network, func() {
				asking.Go(func() {
					if r, err := a.ask(t.Context(), hostOf("c")+":7946", question{Ask: "who"}); err != nil || r.Name != "c" {
						t.Errorf("%+v, %v", r, err)
					}
				})
				pass(time.Second)
			}}
		})
		asking.Wait()
	})
}

// deadDNS is a network whose DNS server stops answering.
type deadDNS struct {
	Network
	dead *atomic.Bool
}

func (d deadDNS) Lookup(ctx context.Context, host string) ([]string, error) {
	if d.dead.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return d.Network.Lookup(ctx, host)
}

// A member determines its own address, which every handshake includes, without DNS.
func TestMembership_SourceWithoutDNS(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		var dead atomic.Bool
		a := w.start("a", func(c *Config) { c.Listen, c.Network, c.Expect = ":7946", deadDNS{c.Network, &dead}, 2 })
		w.ready(a, w.start("b", expect(2)))
		w.until("b's address is known", func() bool { return len(a.addressesOf("id-b")) > 0 })
		dead.Store(true)
		pass(2 * gossipInterval)
		if began := time.Now(); a.gossipAddress() != hostOf("a")+":7946" || time.Since(began) > 0 {
			t.Errorf("%v after %s", a.gossipAddress(), time.Since(began))
		}
	})
}

// A node that returns with an empty disk, and so a new ID, replaces its old self.
func TestMembership_WipedDisk(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		c.kill()
		c.fs = disk.NewMemoryFS()
		c = w.start("c", func(c *Config) { c.ID = "id-new" })
		w.ready(c)
		w.until("the old one is gone", func() bool { return len(a.Members()) == 3 && w.member(a, "c").ID == "id-new" })
		w.until("three vote", func() bool { return a.Status().Voters == 3 })
		w.same(a, b, c)
	})
}

// A node cannot join under the name of a member that is up.
func TestMembership_TwoOfOneName(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		d := w.start("d", func(c *Config) { c.Name = "c" })
		pass(10 * time.Second)
		if len(a.Members()) != 3 || w.member(a, "c").ID != "id-c" || d.Status().Cluster != "" {
			t.Errorf("%+v", a.Members())
		}
	})
}

// A corrupt Raft log is not trusted, and the node resyncs from the others.
func TestMembership_DamagedLog(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		c.kill()
		c.fs.Edit(raftFileName(testDir, 1), func(data []byte) []byte { data[100] ^= 1; return data })
		c = w.start("c", func(c *Config) { c.Grown = true }) // the user data predates joining
		w.ready(c)
		w.until("three vote", func() bool { return a.Status().Voters == 3 })
		if lines := w.same(a, b, c); !slices.Contains(lines, "before") {
			t.Errorf("%q", lines)
		}
	})
}

// damageSnapshots corrupts the latest n snapshots of a killed node.
func damageSnapshots(t *testing.T, node *testNode, n int, at func(size int) int) {
	t.Helper()
	list, err := node.snapshots.List()
	if err != nil || len(list) != keepSnapshots {
		t.Fatal(list, err)
	}
	for _, meta := range list[:n] {
		node.fs.Edit(node.snapshots.path(meta.ID), func(data []byte) []byte { data[at(len(data))] ^= 1; return data })
	}
}

// takeSnapshots makes the nodes take at least two snapshots.
func takeSnapshots(t *testing.T, nodes ...*testNode) {
	t.Helper()
	shortLogs(nodes...)
	for i := range 150 {
		nodes[0].propose(t, "%d %s", i, strings.Repeat("x", 1000))
		if i%50 == 0 {
			pass(2 * logInterval)
		}
	}
}

// A node whose last snapshot is damaged recovers from the previous one and the log.
func TestMembership_DamagedSnapshot(t *testing.T) {
	for what, at := range map[string]func(size int) int{
		"picture": func(int) int { return 1 },
		"footer":  func(size int) int { return size - 1 },
	} {
		t.Run(what, func(t *testing.T) {
			inMemory(t, func(t *testing.T, w *testCluster) {
				a := w.start("a", nil)
				w.ready(a)
				takeSnapshots(t, a)
				before := a.recorder.lines()
				a.kill()
				damageSnapshots(t, a, 1, at)
				a = w.start("a", nil)
				w.ready(a)
				if after := w.same(a); len(after) <= len(before) || !slices.Equal(after[:len(before)], before) {
					t.Errorf("%d entries are left of %d", len(after), len(before))
				}
			})
		})
	}
}

// A member without an intact snapshot resyncs from the others.
func TestMembership_DamagedSnapshots(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		takeSnapshots(t, c, a, b)
		c.kill()
		damageSnapshots(t, c, keepSnapshots, func(int) int { return 1 })
		a.propose(t, "meanwhile")
		c = w.start("c", nil)
		w.ready(c)
		w.same(a, b, c)
	})
}

// Only a member that is down can be forgotten. If it returns, it joins again.
func TestMembership_Forget(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		if err := a.Forget(t.Context(), "id-c"); err == nil {
			t.Error("a running node was forgotten")
		}
		c.kill()
		w.until("c is away", func() bool { return !w.member(a, "c").Present })
		if err := b.Forget(t.Context(), "id-c"); err != nil {
			t.Fatal(err)
		}
		if len(a.Members()) != 2 {
			t.Errorf("%+v", a.Members())
		}
		a.propose(t, "without c")
		c = w.start("c", nil)
		w.ready(c)
		w.same(a, b, c)
	})
}

// A two-node cluster has one voter. A draining node hands over the vote, so that the other can
// continue.
func TestMembership_DrainOneOfTwo(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b := w.start("a", expect(2)), w.start("b", expect(2))
		w.ready(a, b)
		pass(5 * time.Second)
		for range 2 {
			leader := w.leader(a, b)
			if leader.Status().Voters != 1 {
				t.Fatalf("%+v", leader.Status())
			}
			if err := leader.Drain(t.Context()); err != nil {
				t.Fatal(err)
			}
			leader.Close()
			other := a
			if leader == a {
				other = b
			}
			began := time.Now()
			other.propose(t, "alone")
			if took := time.Since(began); took > time.Second {
				t.Errorf("the other node continues after %s", took)
			}
			w.ready(w.start(leader.config.Name, nil))
			a, b = w.node("a"), w.node("b")
		}
		w.same(a, b)
	})
}

// Five of seven members vote, and a voter that stays down is replaced.
func TestMembership_Voters(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		var nodes []*testNode
		for _, name := range strings.Split("abcdefg", "") {
			nodes = append(nodes, w.start(name, func(c *Config) { c.Expect, c.Witness = 3, name == "g" }))
		}
		w.ready(nodes...)
		a := nodes[0]
		w.until("five vote", func() bool { return a.Status().Voters == 5 })
		w.until("the witness votes", func() bool { return w.member(a, "g").Voter })
		leader := w.leader(nodes...)
		i := slices.IndexFunc(nodes, func(n *testNode) bool { return n != leader && n != a && w.member(a, n.config.Name).Voter })
		nodes[i].kill()
		w.until("another votes in its place", func() bool { return !w.member(a, nodes[i].config.Name).Voter && a.Status().Voters == 5 })
	})
}

// The news that a node publishes reaches all other nodes.
func TestMembership_News(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		if err := a.Tell([]byte("alarm")); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		w.until("the others know", func() bool {
			return string(w.member(b, "a").News) == "alarm" && string(w.member(c, "a").News) == "alarm"
		})
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("after %s", took)
		}
		w.until("round trips are known", func() bool { return w.member(b, "a").RoundTrip > 0 })
	})
}

// Gossip reconnects after a partition that lasted long enough for memberlist to forget the other side.
func TestMembership_GossipAfterPartition(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		w.cut("c")
		w.until("gossip gives c up", func() bool { return !w.member(a, "c").Heard })
		pass(time.Minute)
		w.network.Mend()
		w.until("gossip reaches c", func() bool { return w.member(a, "c").Heard && w.member(c, "b").Heard })
	})
}

// shortLogs makes the nodes take a snapshot after about 30 KiB.
func shortLogs(nodes ...*testNode) {
	for _, n := range nodes {
		n.raftLog.writing.Lock()
		n.raftLog.fileSize = 4 << 10
		n.raftLog.writing.Unlock()
	}
}

// A member that was down for longer than the log reaches back receives a snapshot.
func TestMembership_Snapshot(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		shortLogs(a, b, c)
		w.cut("c")
		for round := range uint64(2) {
			for i := range 100 {
				a.propose(t, "%d %s", i, strings.Repeat("x", 1000))
			}
			w.until("a snapshot is taken", func() bool { return a.Status().Snapshot > 50+100*round && b.Status().Snapshot > 50+100*round })
		}
		a.propose(t, "more")
		list, err := a.snapshots.List()
		if err != nil || len(list) != 2 {
			t.Fatal(list, err)
		}
		if first, _ := a.raftLog.FirstIndex(); first != list[1].Index+1 {
			t.Errorf("the log begins with entry %d, and the snapshot before the last ends with %d", first, list[1].Index)
		}
		w.network.Mend()
		w.until("c is back", func() bool { return w.member(a, "c").Present })
		w.same(a, b, c)
	})
}

// A new member does not replay a long history of small changes, which would cost it a sync for every few.
func TestMembership_SnapshotOfSmallEntries(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		for i := range keptEntries + 100 {
			a.propose(t, "%d", i)
		}
		w.until("a snapshot is taken", func() bool { return a.Status().Snapshot > keptEntries })
		for i := range keptEntries + 100 {
			a.propose(t, "again %d", i)
		}
		w.until("the log is cut", func() bool {
			first, _ := a.raftLog.FirstIndex()
			return first > keptEntries
		})
	})
}

// A leader with a full disk transfers leadership, and catches up once it has space.
func TestMembership_FullDisk(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		leader := w.leader(a, b, c)
		leader.fs.Limit(leader.fs.Used())
		followers := others(leader, a, b, c)
		large := strings.Repeat("x", 100<<10)
		for i := range 50 {
			followers[i%2].propose(t, "%d %s", i, large)
		}
		if w.leader(followers...) == leader {
			t.Error("it still leads")
		}
		leader.fs.Limit(0)
		w.same(a, b, c)
	})
}

// A single node with a full disk waits for space and then continues.
func TestMembership_FullDiskAlone(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		a.fs.Limit(a.fs.Used())
		large := strings.Repeat("x", 1<<20)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var err error
		for err == nil {
			_, err = a.Propose(ctx, []byte(large))
		}
		term := a.Status().Term
		if err := a.Barrier(t.Context()); err != nil || term > 3 {
			t.Errorf("it cannot be read: %v, term %d", err, term)
		}
		a.kill()
		a = w.start("a", nil) // restart with free space
		w.ready(a)
		a.propose(t, "again")
	})
}

// A partitioned leader's silence has already caused an election. That time counts towards its timeout,
// so the new leader does not wait as long again before fencing it.
func TestFence_OfTheFormerLeader(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.three()
		former := w.leader(a, b, c)
		rest := slices.DeleteFunc([]*testNode{a, b, c}, func(n *testNode) bool { return n == former })
		pass(time.Minute)
		w.cut(former.config.Name)
		w.until("another leader", func() bool { return rest[0].leadershipNow() != nil || rest[1].leadershipNow() != nil })
		began := time.Now()
		w.until("the fence", func() bool {
			return strings.Contains(strings.Join(rest[0].recorder.lines(), " "), "away: "+former.config.ID)
		})
		if took := time.Since(began); took < leaseTime || took >= silenceLimit {
			t.Errorf("fenced after %s", took)
		}
	})
}
