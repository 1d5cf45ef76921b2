package broker

import (
	"log/slog"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/broker/sessions/retained"
)

// A memory alarm stops only messages, so all other state that clients create has a quota. A quota refuses growth and
// nothing else: recovery, replication, imports and the HTTP API do not ask it.

// quotaKind indexes quotaKinds.
type quotaKind uint8

const (
	quotaDefinitions quotaKind = iota
	quotaSubscriptions
	quotaRetained
	quotaStreamNames
	quotaCount
)

var quotaKinds = [quotaCount]struct {
	name    string // its setting is max-NAME-memory
	share   int64  // the default is the memory limit divided by this
	setting func(*Caps) int64
	measure func(*Broker) int64
}{
	quotaDefinitions:   {"definitions", 4, func(c *Caps) int64 { return c.DefinitionsMemory }, (*Broker).measureDefinitions},
	quotaSubscriptions: {"subscriptions", 5, func(c *Caps) int64 { return c.SubscriptionsMemory }, (*Broker).measureSubscriptions},
	quotaRetained:      {"retained", 5, func(c *Caps) int64 { return c.RetainedMemory }, func(b *Broker) int64 { return b.table.Memory(retained.KindMessage) }},
	quotaStreamNames:   {"stream-names", 8, func(c *Caps) int64 { return c.StreamNamesMemory }, func(b *Broker) int64 { return b.streams.set.Load().NameMemory() }},
}

const (
	// freeAllowance is how many bytes of consumers and exclusive queues a connection gets even from a full quota, so
	// that queues can always be drained. It is about the memory of the connection itself.
	freeAllowance = 16 << 10
	// minQuotaBase is the least memory limit that defaults are derived from, in bytes.
	minQuotaBase = 48 << 20
)

// quotas holds a node's pools.
type quotas struct {
	pools [quotaCount]quota.Pool
	// base is the highest memory limit since the start. Operators lower the limit to stop publishers, which must
	// not stop consumers.
	base atomic.Int64
}

// quotaSource implements quota.Source.
type quotaSource struct {
	b    *Broker
	kind quotaKind
}

func (s quotaSource) Measure() int64 { return quotaKinds[s.kind].measure(s.b) }

func (s quotaSource) Limit() int64 {
	k, base := &quotaKinds[s.kind], s.b.access.quotas.base.Load()
	if set := k.setting(&s.b.options.Load().Caps); set != 0 || base == 0 {
		return max(set, 0)
	}
	return max(base, minQuotaBase) / k.share
}

// QuotaView describes one of the memory limits in Caps.
type QuotaView struct {
	Name        string
	Used, Limit int64 // bytes; a Limit of 0 means none
	Refused     uint64
}

// Quotas is safe for concurrent use.
func (b *Broker) Quotas() (list []QuotaView) {
	for kind := range quotaCount {
		s := quotaSource{b, kind}
		used, refused := b.access.quotas.pools[kind].Usage(s)
		list = append(list, QuotaView{quotaKinds[kind].name, used, s.Limit(), refused})
	}
	return list
}

// takeQuota reports whether an account may add size bytes. owner names it in the log.
func (b *Broker) takeQuota(kind quotaKind, a *quota.Account, size int64, owner string) bool {
	s := quotaSource{b, kind}
	if b.access.quotas.pools[kind].Admit(s, a, size) {
		return true
	}
	if b.node.MayWarn(0, kind.setting()) {
		b.log.Warn("requests are refused, because a memory quota is used up",
			slog.String("setting", kind.setting()), slog.Int64("limit", s.Limit()), slog.String("by", owner))
	}
	return false
}

func (k quotaKind) setting() string { return "max-" + quotaKinds[k].name + "-memory" }

// refusal returns the error for a method that the quota has refused.
func (k quotaKind) refusal(id amqp.MethodID) *amqp.Error {
	return amqp.PreconditionFailed(id, "the node's limit %s is reached", k.setting()).Because(amqp.CauseLimit)
}

// takeQuota returns the refusal of size more bytes, or nil. tied means that they end with the connection.
func (c *conn) takeQuota(id amqp.MethodID, kind quotaKind, size int64, tied bool) error {
	switch a := &c.login.accounts[kind]; {
	case c.agent != nil, c.origin.relayed: // the client's own node has asked
	case tied && a.Taken+size <= freeAllowance:
		a.Taken += size
	case !c.b.takeQuota(kind, a, size, c.name):
		return kind.refusal(id)
	}
	return nil
}

func (b *Broker) measureDefinitions() int64 {
	return quota.SizeOfDefinitions(b.state.View()) + b.table.Memory(retained.KindSession, retained.KindWill)
}

func (b *Broker) measureSubscriptions() int64 {
	sum := b.taps.memory.Load()
	for _, c := range b.connections() {
		c.out.Mu.Lock()
		sum += c.login.reserved.Load()
		for _, k := range c.lists.readers {
			sum += max(k.memory, quota.ConsumerSize)
		}
		for _, k := range c.lists.consumers {
			sum += quota.SizeOfConsumer(k.Tag, k.arguments)
		}
		for _, ch := range c.lists.channels {
			for tag, k := range ch.remote {
				sum += quota.SizeOfConsumer(tag, k.consume.Arguments)
			}
		}
		c.out.Mu.Unlock()
	}
	return sum
}
