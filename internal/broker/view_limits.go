package broker

import (
	"maps"
	"slices"

	"amqpd/internal/api/limituse"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/limits/tenant"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
)

// ReportLimits adds the limits and dates that the broker's host keeps to LimitUse. list must not block.
func (b *Broker) ReportLimits(list func() []limituse.Use) { b.stats.limits.ofHost.Store(&list) }

// LimitUse lists every limit that is set and can fill up, with this node's use of it, and every date of expiry.
func (b *Broker) LimitUse() []limituse.Use {
	l := limitList{b: b, view: b.state.View()}
	l.addCluster()
	l.addNode()
	l.addResources()
	l.addVhosts()
	l.addUsers()
	l.addFullStreams()
	l.uses = b.stats.limits.complete(b, l.uses)
	ofHost := b.stats.limits.ofHost.Load()
	if ofHost == nil {
		return l.uses
	}
	return append(l.uses, (*ofHost)()...)
}

// limitList collects the limits whose use is known without a visit to each connection or queue.
type limitList struct {
	b    *Broker
	view *meta.View
	uses []limituse.Use
}

// addCap adds a limit for which 0 means none.
func (l *limitList) addCap(key limituse.Key, unit string, used, most int) {
	if most > 0 {
		l.uses = append(l.uses, limituse.Use{Key: key, Unit: unit, Used: int64(used), Max: int64(most)})
	}
}

func (l *limitList) addCluster() {
	o, counts := l.b.options.Load(), l.view.Counts()
	l.addCap(limituse.Key{Limit: "max-vhosts", Scope: limituse.Cluster}, "virtual hosts", counts.Vhosts, o.Caps.Vhosts)
	l.addCap(limituse.Key{Limit: "max-queues", Scope: limituse.Cluster}, "queues", counts.Queues, o.Caps.Queues)
	l.addCap(limituse.Key{Limit: "max-exchanges", Scope: limituse.Cluster}, "exchanges", counts.Exchanges, o.Caps.Exchanges)
	if len(o.ParameterLimits) == 0 {
		return
	}
	parameters := defs.CountParameters(l.view)
	for _, component := range slices.Sorted(maps.Keys(o.ParameterLimits)) {
		key := limituse.Key{Limit: "parameter-limits", Scope: limituse.Cluster, Name: component}
		l.addCap(key, "parameters", parameters[component], o.ParameterLimits[component])
	}
}

// nodeLimit returns the key of one of a node's own limits.
func nodeLimit(b *Broker, name string) limituse.Key {
	return limituse.Key{Limit: name, Scope: limituse.Node, Name: b.NodeName(), Node: b.NodeName()}
}

func (l *limitList) addNode() {
	caps, gauges := l.b.options.Load().Caps, l.b.ClientGauges()
	l.addCap(nodeLimit(l.b, meta.MaxConnections), "connections", gauges[gaugeConnections], caps.Connections)
	l.addCap(nodeLimit(l.b, meta.MaxChannels), "channels", l.b.channels.Total(), caps.Channels)
	l.b.registry.mu.Lock()
	open := maps.Clone(l.b.registry.connsBy)
	l.b.registry.mu.Unlock()
	most := caps.byProtocol()
	for _, name := range slices.Sorted(maps.Keys(most)) {
		l.addCap(nodeLimit(l.b, name+"-"+meta.MaxConnections), "connections", open[name], most[name])
	}
}

// addResources adds what the operating system limits, and the room before each alarm.
func (l *limitList) addResources() {
	n := l.b.Node()
	descriptors := n.FilesTotal
	if descriptors > 0 { // connections stop at their share, even if descriptors are left
		descriptors = min(descriptors, n.FilesUsed+n.SocketsTotal-l.b.clientSockets())
	}
	l.addCap(nodeLimit(l.b, limituse.OpenFiles), "file descriptors", n.FilesUsed, descriptors)
	if n.MemoryLimit > 0 {
		used, most := int64(n.Memory.Resident), int64(n.MemoryLimit)
		l.uses = append(l.uses, limituse.Use{
			Key: nodeLimit(l.b, limituse.Memory), Unit: "bytes", Used: used, Max: most,
			Margin:  most / 10, // garbage may fill the rest
			Covered: n.MemoryAlarm || used >= most,
		})
	}
	if n.DiskLimit > 0 && (n.DiskFree > 0 || n.DiskAlarm) {
		used, room := int64(l.b.Store().LogOctets), max(int64(n.DiskFree)-int64(n.DiskLimit), 0)
		l.uses = append(l.uses, limituse.Use{
			Key: nodeLimit(l.b, limituse.Disk), Unit: "bytes", Used: used, Max: used + room,
			Margin:  max(used/10, int64(min(n.DiskLimit, 1<<30))), // other programs may fill the disk of an empty store
			Covered: n.DiskAlarm || room == 0,
		})
	}
}

func (l *limitList) addVhosts() {
	retainedMax := l.b.options.Load().RetainedMaxBytes
	hasRetained := retainedMax > 0 && l.b.RetainedTotals().Messages > 0
	for d := range l.view.Vhosts() {
		l.addOwner(limituse.Vhost, d.Name, d.Limits)
		if hasRetained {
			l.addRetained(d.Name, retainedMax)
		}
	}
}

func (l *limitList) addRetained(vhost string, most int64) {
	v := l.b.vhost(vhost)
	if v == nil {
		return
	}
	used := l.b.table.Share(v.identity())
	if used > 0 {
		key := limituse.Key{Limit: "mqtt-retained-max-bytes", Scope: limituse.Vhost, Name: vhost}
		l.uses = append(l.uses, limituse.Use{Key: key, Unit: "bytes", Used: used, Max: most, Summed: true})
	}
}

// addFullStreams adds, for each virtual host, one stream that this node leads and that refuses offsets under new names. A
// stream that is only near the bound is left out, because it makes room by forgetting expired names.
func (l *limitList) addFullStreams() {
	replicas, _ := l.b.streams.names.replicas()
	listed := map[*vhost]bool{}
	for _, r := range replicas {
		if r.ref.here() == nil || listed[r.ref.vhost] {
			continue
		}
		if oldest, full := r.log.Displaced(); full && !oldest.Expired {
			listed[r.ref.vhost] = true
			key := limituse.Key{Limit: limituse.StreamOffsets, Scope: limituse.Vhost, Name: r.ref.vhost.name}
			l.addCap(key, "offsets in the stream “"+r.ref.name+"”", stream.MaxNames, stream.MaxNames)
		}
	}
}

func (l *limitList) addUsers() {
	for u := range l.view.Users() {
		l.addOwner(limituse.User, u.Name, u.Limits)
	}
}

// addOwner adds the limits of a virtual host or a user.
func (l *limitList) addOwner(scope, name string, limits []meta.Limit) {
	owner := tenant.Owner{User: scope == limituse.User, Name: name}
	for _, set := range limits {
		if set.Value < 0 {
			continue
		}
		u := limituse.Use{Key: limituse.Key{Limit: set.Name, Scope: scope, Name: name}, Max: set.Value, Summed: true}
		switch set.Name {
		case meta.MaxConnections:
			u.Unit, u.Used = "connections", int64(l.connectionsOf(owner))
		case meta.MaxChannels:
			u.Unit, u.Used = "channels", l.b.channels.Of(name)
		case meta.MaxQueues:
			u.Unit, u.Used, u.Summed = "queues", int64(l.view.QueueCount(name)), false
		case meta.MaxStoredBytes:
			totals, _ := l.b.VhostTotals(name, false)
			u.Unit, u.Used, u.Covered = "bytes", totals.StoredBytes, true
		case meta.MaxPublishRate:
			u.Unit, u.Used, u.Covered = "messages/s", l.b.tenants.Rate(owner), true
		default:
			continue
		}
		l.uses = append(l.uses, u)
	}
}

func (l *limitList) connectionsOf(owner tenant.Owner) int {
	r := &l.b.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if owner.User {
		return r.connsOf[owner.Name]
	}
	return r.connsTo[r.vhosts[owner.Name]]
}
