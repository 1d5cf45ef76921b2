package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// lostMajority is the usual Outage.Summary.
const lostMajority = "The cluster has lost its majority"

// describeOutage says why the members of a roll call have no leader, and what ends the wait. It returns nil for a
// node that is joining and has not received the list of voters yet, because that node knows nothing about the cluster.
func describeOutage(members []sighting) *Outage {
	o := &Outage{Summary: lostMajority, States: map[string]NodeState{}}
	var voters int
	var silent, restored []string // voters
	for _, m := range members {
		o.States[m.id] = m.state
		if !m.voter {
			continue
		}
		voters++
		if m.state == NodeSilent {
			silent = append(silent, m.name)
		}
		if m.state == NodeRestored {
			restored = append(restored, m.name)
		}
	}
	if voters == 0 {
		return nil
	}
	answering, needed := voters-len(silent), voters/2+1
	follower := slices.IndexFunc(members, func(m sighting) bool { return m.leader != "" })
	switch {
	case follower >= 0:
		o.Summary = "This node is cut off from the leader of its cluster"
		o.Cause = fmt.Sprintf("%s reports that %s leads the cluster, but this node does not hear from that leader.", members[follower].name, members[follower].leader)
		o.Advice = "Check the network and the firewalls between the two nodes, and this node’s cluster-advertise. Do not force a boot."
	case answering < needed:
		o.Cause = fmt.Sprintf("It needs %d of its %d voting nodes, and gets no answer from %s.", needed, voters, listNames(silent))
		if restored != nil {
			o.Cause += " " + restoredCause(restored)
		}
		o.Advice = missingAdvice(silent, members)
	case restored != nil && silent != nil:
		o.Cause = restoredCause(restored) + " There is no answer from " + listNames(silent) + "."
		o.Advice = missingAdvice(silent, members)
	default:
		o.Summary = "The cluster has no leader"
		o.Cause = fmt.Sprintf("Of its %d voting nodes %d answer, but they have not elected a leader.", voters, answering)
		o.Advice = "An election takes a few seconds. If this lasts, check the nodes’ logs and free disk space, and the network between the nodes. " +
			"If a log asks for force_boot, " + forceBootAdvice(members)
	}
	return o
}

func restoredCause(restored []string) string {
	return "The data of " + listNames(restored) + " was restored from an older copy, and a restored node votes only once all voting nodes have answered."
}

func missingAdvice(silent []string, members []sighting) string {
	return "Start " + listNames(silent) + ", or repair the network. A replacement with an empty data directory cannot vote. " +
		"Only if the missing nodes are lost for good, and not just cut off, " + forceBootAdvice(members)
}

// forceBootAdvice names the member whose Raft log reaches furthest. All nodes that get the same answers name the same member,
// because only one node may be forced.
func forceBootAdvice(members []sighting) string {
	newest := slices.MaxFunc(members, func(a, b sighting) int {
		return cmp.Or(compareBool(a.state != NodeSilent, b.state != NodeSilent), a.end.compare(b.end),
			compareBool(a.state != NodeRestored, b.state != NodeRestored), cmp.Compare(b.name, a.name))
	})
	return "run “amqpd ctl stop_app”, “amqpd ctl force_boot” and “amqpd ctl start_app” on " + newest.name +
		", which has the newest definitions of the nodes that answer."
}

// listNames joins one or more names as in "a, b and c".
func listNames(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// outageOfNewNode describes the wait of a node that has found a member without a leader.
func outageOfNewNode(member string) *Outage {
	return &Outage{
		Summary: "This node cannot join its cluster, which has no leader",
		Cause:   "A node with an empty data directory cannot vote, so it waits until the members have a majority again.",
		Advice:  "Run “amqpd ctl health” on " + member + " to see which members are missing, and whether one needs force_boot.",
	}
}

// outageOfDamagedNode describes the wait of a node that has lost its Raft log, and finds no member.
var outageOfDamagedNode = &Outage{
	Summary: "This node finds no other member of its cluster",
	Cause:   "Its Raft log was damaged, so it needs the definitions from another member.",
	Advice: "Start the other nodes. If no other member is left, run “amqpd ctl force_boot” and restart this node, " +
		"which then continues with the readable part of its log.",
}
