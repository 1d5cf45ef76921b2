package links

import (
	"slices"
	"strconv"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/node"
)

const (
	prefetch = 100
	perRound = 5 * prefetch
)

// audit empties the queue until it has seen the messages from to to-1, and returns the number of extra copies.
func (s site) audit(queue string, from, to int) (doubled int) {
	s.t.Helper()
	seen := map[int]bool{}
	await(s.t, "no message is lost", func() (bool, any) {
		for _, d := range s.take(queue, s.ready(queue)) {
			if n, _ := strconv.Atoi(string(d.Body)); n < from || seen[n] {
				doubled++
			} else {
				seen[n] = true
			}
		}
		return len(seen) == to-from, len(seen)
	})
	return doubled
}

// Each fault hits a shovel between two nodes while a whole prefetch is unconfirmed.
func TestLedger_TwoNodes(t *testing.T) {
	t.Parallel()
	src, dest, runner := startSite(t), startSite(t), startSite(t)
	in, out := newWire(t, src.Addr, nil), newWire(t, dest.Addr, nil)
	restart := func(s site, w *wire) {
		s.Kill()
		s.Restart()
		address := s.Addr
		w.target.Store(&address)
	}
	faults := []struct {
		name string
		do   func()
	}{
		{"the connection to the destination is cut", func() {}},
		{"the connection to the source is cut", in.cut},
		{"the destination is killed", func() { restart(dest, out) }},
		{"the source is killed", func() { restart(src, in) }},
		{"the shovel's node is killed", func() { runner.Kill(); out.cut(); runner.Restart() }},
		{"the destination blocks publishers", func() {
			dest.alarm(true)
			out.cut()
			runner.awaitStatus("s", "is blocked", func(st shovelStatus) bool { return st.Blocked == "blocked" })
			dest.alarm(false)
		}},
		{"the destination is full", func() {
			dest.Ask("PUT", "/api/policies/%2F/full", `{"pattern":"","definition":{"max-length":1,"overflow":"reject-publish"}}`)
			out.cut()
			runner.awaitStatus("s", "is refused", func(st shovelStatus) bool { return st.Blocked == "blocked" })
			dest.Ask("DELETE", "/api/policies/%2F/full", "")
		}},
	}
	runner.shovel("s", object{"src-uri": in.uri(), "dest-uri": out.uri(), "src-prefetch-count": prefetch})
	for round := range int(node.Setting(t, "LINK_FAULTS", uint64(len(faults)))) {
		fault, from := faults[round%len(faults)], round*perRound
		runner.awaitStatus("s", "is idle", func(st shovelStatus) bool { return st.State == "running" && st.Pending == 0 })
		out.mute.Store(true)
		src.send("", "s.in", from, from+perRound)
		runner.awaitStatus("s", "holds a prefetch", func(st shovelStatus) bool { return st.Pending == prefetch })
		dest.awaitReady("s.out", prefetch)
		if fault.do(); out.mute.Load() {
			out.cut()
		}
		doubled := dest.audit("s.out", from, from+perRound)
		if t.Logf("%s: %d doubled", fault.name, doubled); doubled > prefetch {
			t.Errorf("%s: more than one prefetch is doubled", fault.name)
		}
	}
}

// owner returns the node of a cluster that runs a shovel, and another.
func owner(t *testing.T, sites []site, name string) (owner, other site, ownerName string) {
	ownerName = sites[0].awaitRunning(name).Node
	i := slices.IndexFunc(sites, func(s site) bool {
		return string(s.Ask("GET", "/api/overview?columns=node", "")) == `{"node":"`+ownerName+`"}`
	})
	if i < 0 {
		t.Fatal("no node is called", ownerName)
	}
	return sites[i], sites[(i+1)%len(sites)], ownerName
}

func startSites(t *testing.T) (sites []site) {
	for _, n := range binary.StartCluster(t, 3).Nodes {
		sites = append(sites, site{n, t})
	}
	return sites
}

// The node that runs a shovel out of a quorum queue is killed or frozen while a whole prefetch is unconfirmed.
func TestLedger_Cluster(t *testing.T) {
	t.Parallel()
	sites, far := startSites(t), startSite(t)
	out := newWire(t, far.Addr, nil)
	sites[0].queue("s.in", amqp.Table{"x-queue-type": "quorum"})
	sites[0].shovel("s", object{"dest-uri": out.uri(), "src-prefetch-count": prefetch})
	for round := range int(node.Setting(t, "LINK_FAULTS", 2)) {
		from := round * perRound
		victim, other, name := owner(t, sites, "s")
		await(t, "the queue has all its replicas", func() (bool, any) {
			status, text := victim.Request("GET", "/api/health/checks/node-is-quorum-critical", "")
			return status == 200, string(text)
		})
		other.awaitStatus("s", "is idle", func(st shovelStatus) bool { return st.State == "running" && st.Pending == 0 })
		out.mute.Store(true)
		other.send("", "s.in", from, from+perRound)
		far.awaitReady("s.out", prefetch)
		if round%2 == 0 {
			victim.Kill()
		} else {
			check(t, syscall.Kill(victim.Pid(), syscall.SIGSTOP))
		}
		out.cut()
		other.awaitStatus("s", "has moved", func(st shovelStatus) bool { return st.State == "running" && st.Node != name })
		if round%2 == 0 {
			victim.Restart()
		} else {
			check(t, syscall.Kill(victim.Pid(), syscall.SIGCONT))
		}
		if doubled := far.audit("s.out", from, from+perRound); doubled > prefetch {
			t.Errorf("round %d: %d messages are doubled", round, doubled)
		}
	}
}

// A frozen owner keeps its own queue on the source's exchange. When it wakes, its socket is full of messages that the
// new owner has already moved.
func TestLedger_NeverTwoOwners(t *testing.T) {
	t.Parallel()
	sites, far := startSites(t), startSite(t)
	uri := "amqp://" + far.Addr + "?heartbeat=0"
	sites[0].shovel("s", object{"src-uri": uri, "src-queue": nil, "src-exchange": "amq.fanout", "dest-uri": uri})
	victim, other, name := owner(t, sites, "s")
	check(t, syscall.Kill(victim.Pid(), syscall.SIGSTOP))
	other.awaitStatus("s", "has moved", func(st shovelStatus) bool { return st.State == "running" && st.Node != name })
	far.send("amq.fanout", "", 0, perRound)
	check(t, syscall.Kill(victim.Pid(), syscall.SIGCONT))
	await(t, "the former owner disconnects", func() (bool, any) {
		text := string(far.Ask("GET", "/api/exchanges/%2F/amq.fanout/bindings/source?columns=source", ""))
		return text == `[{"source":"amq.fanout"}]`, text
	})
	if doubled := far.audit("s.out", 0, perRound); doubled > 0 {
		t.Errorf("%d messages are doubled", doubled)
	}
}

// The ends of a shovel may be queues on other nodes than its own, and it deletes itself on all.
func TestShovel_QueuesOnOtherNodes(t *testing.T) {
	t.Parallel()
	sites := startSites(t)
	sites[0].queue("s.in", nil)
	sites[1].queue("s.out", nil)
	sites[2].Ask("PUT", "/api/vhosts/home", "")
	sites[2].publish("", "s.in", amqp.Publishing{UserId: "guest", Body: []byte("0")})
	sites[2].send("", "s.in", 1, 2000)
	sites[2].Ask("PUT", "/api/parameters/shovel/home/s", valueOf("s", object{"src-delete-after": "queue-length"}))
	sites[2].expect("s.out", 0, 2000)
	for _, s := range sites {
		s.awaitGone("s")
	}
	sites[2].expect("s.in", 0, 0)
}
