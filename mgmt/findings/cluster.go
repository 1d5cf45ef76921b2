package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"amqpd/mgmt/nodes"
)

// ofCluster has the rules about members and zones.
func ofCluster(s *Snapshot) (list []Finding) {
	add := func(node string, f *Finding) {
		f.Node = node
		list = append(list, *f)
	}
	var versions []string
	led := s.Outage == nil && slices.ContainsFunc(s.Members, func(n nodes.Standing) bool { return n.Leader })
	allUp := true
	for i := range s.Members {
		n := &s.Members[i]
		allUp = allUp && n.Present
		if n.Version != "" && !slices.Contains(versions, n.Version) {
			versions = append(versions, n.Version)
		}
		switch {
		case !n.Present && !led:
			add(n.Name, nodeAbsent(n))
		case !n.Present:
			add(n.Name, nodeDown(s, n))
		case n.Draining || n.Leaving:
			add(n.Name, kindDraining.found(Info, n.Name+either(n.Leaving, " is being removed", " is draining"), drainingAdvice(n)))
		}
	}
	if !led && len(s.Members) > 1 {
		add("", noMajority(s.Outage, s.Paused))
	}
	if len(s.Members) < s.TargetSize {
		add("", kindSize.found(Warning, fmt.Sprintf("The cluster has %d of %d members", len(s.Members), s.TargetSize), "Check the logs of the nodes that should join."))
	}
	if len(s.OtherGeneration) > 0 {
		add("", kindGeneration.found(Warning, "These nodes have another rabbitmq-generation: "+listed(s.OtherGeneration), "Give all nodes the same."))
	}
	if len(versions) > 1 {
		slices.Sort(versions)
		add("", kindVersions.found(Info, "The nodes run different versions: "+listed(versions), "They are compatible, but upgrade them all to one version soon."))
	}
	if allUp {
		list = append(list, ofZones(s.Zones)...)
	}
	return list
}

// nodeDown describes a node that the majority has declared down.
func nodeDown(s *Snapshot, n *nodes.Standing) *Finding {
	var effects []string
	if n.Alone > 0 {
		effects = append(effects, waitingFor(n.Alone)+", because no other node has an in-sync replica.")
	}
	if n.Stalled > 0 {
		effects = append(effects, plural(n.Stalled, "queue")+" cannot confirm messages, because too few replicas are in sync.")
	}
	othersMatter := slices.ContainsFunc(s.Members, func(m nodes.Standing) bool { return !m.Present && m.Alone+m.Stalled > 0 })
	if effects == nil && !othersMatter && s.Definitions.Waiting() == 0 {
		effects = append(effects, "No queue is unavailable. Replicated queues run without it.")
	}
	return kindNodeDown.found(Critical, n.Name+" is down", strings.Join(append(effects, "Start it, or check the log and the network."), " "))
}

// waitingFor says that n queues wait for a node, or returns "" for none.
func waitingFor(n int) string {
	return either(n == 0, "", plural(n, "queue")+either(n == 1, " waits", " wait")+" for it")
}

// drainingAdvice says what is left to do for a node that is draining or being removed.
func drainingAdvice(n *nodes.Standing) string {
	switch {
	case !n.Leaving:
		return "It gets no new queues until it is restarted or revived." + either(n.Alone > 0, " If it stops now, "+stopping(n.Alone, "queue")+".", "") +
			either(n.Needed, " The majority depends on its vote, and without a majority no queue with a replica in sync there can confirm.", "")
	case n.InSync > 0:
		return "It still has " + plural(n.InSync, "replica") + ". Wait for " + cmp.Or(strings.Join(n.WaitsFor, ", and for "), "the move") + "."
	case n.HoldsDelayed:
		return "It still holds delayed messages. Wait until they are due."
	}
	return "It has no replicas left to hand over. Stop it, and then remove it."
}

// ofZones warns of each zone that the cluster depends on, unless it is the only one.
func ofZones(zones []nodes.Zone) (list []Finding) {
	for i := range zones {
		z := &zones[i]
		if len(zones) == 1 || !z.Critical() {
			continue
		}
		f := kindZone.found(Warning, "Without "+either(z.Name == "", "the nodes that have no zone", "zone "+z.Name)+", "+ZoneImpact(z),
			either(len(zones) < 3, "Add a node in a third zone.", "Rebalance the queues on the Cluster page, and check that each has three replicas in sync."))
		f.detail = z.Name
		list = append(list, *f)
	}
	return list
}

// NodeImpact says what the loss of a node would do, or does if it is down. It returns "" if that is nothing.
// The caller must have run nodes.Group.Forecast.
func NodeImpact(n *nodes.Standing) string {
	switch {
	case !n.Present:
		return clauses(waitingFor(n.Alone), unconfirmed(n.Stalled))
	case n.Standalone:
		return "everything stops"
	}
	return clauses(stopping(n.IfLost.Stopped, "queue"), unconfirmed(n.IfLost.Unconfirmed), either(n.IfLost.LosesMajority, "the majority is lost", ""))
}

// unconfirmed says that n queues cannot confirm, or returns "" for none.
func unconfirmed(n int) string { return either(n == 0, "", plural(n, "queue")+" cannot confirm") }

// ZoneImpact says what the loss of a zone would do.
func ZoneImpact(z *nodes.Zone) string {
	majority := either(z.LosesMajority, "the cluster has no majority", "")
	return cmp.Or(clauses(majority, stopping(len(z.Stopped), "replicated queue"), stopping(z.Unreplicated, "unreplicated queue")), "nothing stops")
}

// stopping says that n things stop, or returns "" for none.
func stopping(n int, noun string) string {
	return either(n == 0, "", plural(n, noun)+either(n == 1, " stops", " stop"))
}

// clauses joins those that are not empty.
func clauses(all ...string) string {
	all = slices.DeleteFunc(all, func(c string) bool { return c == "" })
	if last := len(all) - 1; last > 0 {
		all[last] = "and " + all[last]
	}
	return strings.Join(all, ", ")
}
