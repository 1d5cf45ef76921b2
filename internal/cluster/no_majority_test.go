package cluster

import (
	"strings"
	"testing"
	"time"
)

// awaitOutage waits until each node describes its outage with all the given parts.
func (w *testCluster) awaitOutage(nodes []*testNode, parts ...string) {
	w.t.Helper()
	for _, n := range nodes {
		for _, part := range parts {
			w.until(n.config.Name+" says: "+part, func() bool { return n.Outage() != nil && strings.Contains(n.Outage().String(), part) })
		}
	}
}

func TestOutage_NamesTheMissingVoters(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.three()
		c.kill()
		pass(10 * time.Second)
		if o := a.Outage(); o != nil {
			t.Errorf("with a majority: %s", o)
		}
		b.kill()
		parts := []string{"needs 2 of its 3 voting nodes", "no answer from b and c", "start_app” on a,"}
		w.awaitOutage([]*testNode{a}, parts...)
		if o := a.Outage(); o.Absent(a.config.ID) || !o.Absent(b.config.ID) {
			t.Errorf("the states are %v", o.States)
		}

		a.kill()
		a = w.start("a", nil) // it has applied none of the registrations
		w.awaitOutage([]*testNode{a}, parts...)
		w.ready(a, w.start("b", nil))
		w.until("the outage ends", func() bool { return a.Outage() == nil })
	})
}

func TestOutage_OfARestoredNodeNamesTheNodeToForce(t *testing.T) {
	afterAChange(t, func(t *testing.T, o *outage) {
		o.awaitOutage([]*testNode{o.current}, lostMajority)
		o.startFromBackup(oldPosition)
		o.awaitOutage([]*testNode{o.current, o.restored},
			"The data of "+o.restored.config.Name+" was restored", "There is no answer from "+o.stale.config.Name, "start_app” on "+o.current.config.Name+",")
		if !o.current.Outage().Absent(o.restored.config.ID) {
			t.Error("the restored node counts as running")
		}
	})
}

func TestOutage_OfAReplacementPointsToAMember(t *testing.T) {
	inMemory(t, func(_ *testing.T, w *testCluster) {
		a, b, c := w.three()
		b.kill()
		c.kill()
		w.awaitOutage([]*testNode{a}, lostMajority)
		w.awaitOutage([]*testNode{w.start("d", func(c *Config) { c.Join = []string{a.Addr()} })}, "cannot join its cluster", "health” on a ")
	})
}

func TestDescribeOutage_OfANodeThatKnowsNoVoters(t *testing.T) {
	for _, members := range [][]sighting{nil, {{id: "a", name: "a", state: NodeStarting}}} {
		if o := describeOutage(members); o != nil {
			t.Errorf("%v: %s", members, o)
		}
	}
}

func TestDescribeOutage(t *testing.T) {
	for want, others := range map[string][2]sighting{
		"b reports that c leads the cluster":        {{state: NodeServing, leader: "c"}, {state: NodeSilent}},
		"3 answer, but they have not elected":       {{state: NodeServing}, {state: NodeStarting}},
		"2 answer, but they have not elected":       {{state: NodeUnknown}, {state: NodeSilent}},
		"start_app” on b, which has the newest def": {{state: NodeRestored, end: logEnd{2, 1}}, {state: NodeSilent}},
	} {
		members := []sighting{{state: NodeServing, end: logEnd{1, 9}}, others[0], others[1]}
		for i, name := range []string{"a", "b", "c"} {
			members[i].id, members[i].name, members[i].voter = name, name, true
		}
		o := describeOutage(members)
		if !strings.Contains(o.String(), want) {
			t.Errorf("%q is not in: %s", want, o)
		}
		if others[0].state == NodeUnknown && o.Absent("b") {
			t.Error("a node of an earlier release counts as absent, although it answers")
		}
	}
}
