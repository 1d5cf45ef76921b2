package mgmt

import (
	"context"
	"maps"
	"slices"
	"sync"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/findings"
)

// mirroring tells the findings which mirroring policy matches a queue, and whether that queue has had replicas. A node knows
// the latter only since its own start, so it records the queues that turn out to have lost theirs.
type mirroring struct {
	queueRecord

	mu       sync.Mutex
	found    map[uint64]bool              // the queues that the next round records; guarded by mu
	policies map[string]mirroringPolicies // by virtual host; guarded by mu
}

// mirroringPolicies matches the policies of one virtual host that ask for replicas. They have no keys there, so that
// the matcher also finds a policy which classic queues ignore.
type mirroringPolicies struct {
	sum     uint64 // meta.View.PoliciesSum
	matcher *policy.Matcher
}

func newMirroring(s *Server) *mirroring {
	mi := &mirroring{
		queueRecord: queueRecord{s: s, stored: (*meta.View).OnceMirrored, store: (*meta.View).RecordOnceMirrored},
		found:       map[uint64]bool{}, policies: map[string]mirroringPolicies{},
	}
	mi.publish(s.broker.Definitions(), nil)
	return mi
}

func (mi *mirroring) watch() { mi.start(func(context.Context) { mi.round() }, mi.round) }

func (mi *mirroring) round() {
	view := mi.s.broker.Definitions()
	mi.mu.Lock()
	added := slices.Collect(maps.Keys(mi.found))
	clear(mi.found)
	maps.DeleteFunc(mi.policies, func(vhost string, p mirroringPolicies) bool { return p.sum != view.PoliciesSum(vhost) })
	mi.mu.Unlock()
	mi.update(added)
}

// wasMirrored implements findings.Circumstances.WasMirrored. The rules ask only about queues that have one replica.
func (mi *mirroring) wasMirrored(id uint64) bool {
	if mi.has(id) {
		return true
	}
	if !mi.s.broker.HadReplicas(id) {
		return false
	}
	mi.mu.Lock()
	defer mi.mu.Unlock()
	mi.found[id] = true
	return true
}

// policyFor implements findings.Circumstances.MirroringPolicy. A node that is alone has nowhere to put a replica.
func (mi *mirroring) policyFor(vhost, queue string) *policy.Policy {
	view := mi.s.broker.Definitions()
	if mi.s.broker.Cluster() == nil || len(view.Policies(vhost)) == 0 {
		return nil
	}
	match := mi.matcherOf(view, vhost).Match(queue, policy.TargetClassic)
	if match == nil {
		return nil
	}
	p, _ := view.Policy(vhost, match.Name)
	return p
}

func (mi *mirroring) matcherOf(view *meta.View, vhost string) *policy.Matcher {
	mi.mu.Lock()
	defer mi.mu.Unlock()
	known, sum := mi.policies[vhost], view.PoliciesSum(vhost)
	if known.matcher != nil && known.sum == sum {
		return known.matcher
	}
	var list []policy.Policy
	for _, p := range view.Policies(vhost) {
		if findings.AsksForReplicas(p.Definition) {
			p.Definition = nil
			list = append(list, p)
		}
	}
	matcher := known.matcher.Renewed(list)
	mi.policies[vhost] = mirroringPolicies{sum, matcher}
	return matcher
}
