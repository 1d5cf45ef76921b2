package findings

import (
	"cmp"
	"slices"
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/nodes"
)

// Each of the nodeRules returns nil if all is well.
var nodeRules = []func(*Snapshot, *nodes.Node) *Finding{memoryAlarm, diskAlarm, diskFilling, slowDisk, damagedData, unreachable, otherTickTime, clockSkew}

func ofNodes(s *Snapshot) (list []Finding) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Known {
			continue
		}
		for _, rule := range nodeRules {
			f := rule(s, n)
			if f != nil {
				f.Node = n.Name
				list = append(list, *f)
			}
		}
	}
	return list
}

func memoryAlarm(_ *Snapshot, n *nodes.Node) *Finding {
	if !n.MemoryAlarm {
		return nil
	}
	f := kindMemoryAlarm.found(Critical, "Memory alarm on "+n.Name,
		"Publishers are blocked: "+size(n.Memory.Resident)+" of "+size(n.MemoryLimit)+" are used. Consume messages, or give the node more memory.")
	f.publicAdvice = f.Advice
	return f
}

func diskAlarm(s *Snapshot, n *nodes.Node) *Finding {
	if !n.DiskAlarm {
		return nil
	}
	// The free space is measured later than the alarm, so it may be above the limit again.
	blocked := "Publishers are blocked, because free space fell below the limit of " + size(n.DiskLimit) + ". Now " + size(n.DiskFree) + " are free. "
	f := kindDiskAlarm.found(Critical, "Disk alarm on "+n.Name, blocked+diskCause(s, n.Name))
	f.publicAdvice = blocked + freeSpace
	return f
}

// diskFilling warns before the alarm, once one holder is larger than the room that is left on its node.
func diskFilling(s *Snapshot, n *nodes.Node) *Finding {
	if n.DiskAlarm || n.DiskFree == 0 {
		return nil
	}
	room := n.DiskFree - min(n.DiskLimit, n.DiskFree)
	for _, h := range s.Disk.Largest {
		if h.Node == n.Name && uint64(h.Bytes) > room {
			return kindFilling.found(Warning, "The disk of "+n.Name+" is filling up: "+size(room)+" are left before its alarm", diskCause(s, n.Name))
		}
	}
	return nil
}

// minSlowSyncs keeps a single pause of the machine from being a finding.
const minSlowSyncs = 3

func slowDisk(_ *Snapshot, n *nodes.Node) *Finding {
	if n.Signs.SlowSyncs < minSlowSyncs {
		return nil
	}
	bounds := broker.SyncBounds()
	syncs := plural(n.Signs.SlowSyncs, "sync") + " took over " + duration(bounds[len(bounds)-1]) + " in the last " + duration(broker.SlowSyncWindow)
	return kindSlowDisk.found(Warning, "The disk of "+n.Name+" is slow: "+syncs,
		"The confirms of persistent messages wait for them. Check the volume’s I/O limits, and what else uses it.")
}

func damagedData(_ *Snapshot, n *nodes.Node) *Finding {
	if n.SetAside.Files == 0 {
		return nil
	}
	return kindDamaged.found(either(n.DiskAlarm, Critical, Warning),
		n.Name+" has set aside "+size(n.SetAside.Octets)+" of damaged data"+either(n.DiskAlarm, ", which count toward its disk alarm", ""),
		"If the files held messages, those may be missing; the node’s log says which. "+
			"On that node, “amqpd damaged” lists the files. They stay until you run “amqpd damaged --delete”.")
}

func unreachable(s *Snapshot, n *nodes.Node) *Finding {
	var others []string
	for i := range s.Members {
		m := &s.Members[i]
		if m.Present && slices.Contains(n.Unheard, m.Name) {
			others = append(others, m.Name)
		}
	}
	if others == nil {
		return nil
	}
	return kindUnreachable.found(Warning, n.Name+" cannot reach "+listed(others), "Check those nodes and the network. They reconnect automatically.")
}

// otherTickTime compares a node with the first one that has answered.
func otherTickTime(s *Snapshot, n *nodes.Node) *Finding {
	first := &s.Nodes[slices.IndexFunc(s.Nodes, func(other nodes.Node) bool { return other.Known })]
	if cmp.Or(n.NetTickTime, time.Minute) == cmp.Or(first.NetTickTime, time.Minute) {
		return nil
	}
	return kindTickTime.found(Warning, n.Name+" and "+first.Name+" differ in cluster-net-ticktime",
		"They keep the exclusive and non-durable queues of an unresponsive node for different times. Give all nodes the same value.")
}

func clockSkew(_ *Snapshot, n *nodes.Node) *Finding {
	skew := n.Skew()
	if skew == 0 {
		return nil
	}
	return kindClockSkew.found(Warning, "The clock of "+n.Name+" is "+count(int64(skew.Abs()/time.Second))+either(skew > 0, " s ahead", " s behind"),
		"A restart or a failover can shift TTLs and delays by that much. Check the time service of each node.")
}
