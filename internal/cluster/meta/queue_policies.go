package meta

import (
	"crypto/sha256"
	"encoding/binary"

	"amqpd/internal/policy"
)

// Found names the policies that match a queue or exchange; "" means none. The proposer of a command
// matches the patterns and includes the result. It is valid only while the policies are unchanged. If
// it is stale or missing, the object starts without a policy, and a later AimQueues corrects that.
type Found struct {
	Policies           uint64 // View.PoliciesSum
	Ordinary, Operator string
}

func (f *Found) code(c *coder) {
	c.uint64(&f.Policies)
	c.name(&f.Ordinary)
	c.name(&f.Operator)
}

// AimQueues updates the placements of queues to follow their matched policies. It fails with
// ErrChanged if the virtual host's policies have changed since the match, and ErrNotFound if the
// virtual host is missing.
type AimQueues struct {
	Vhost    string
	Policies uint64 // View.PoliciesSum
	Aims     []Aim
}

// Aim is a group of queues that match the same policies.
type Aim struct {
	Ordinary, Operator string   // as in Found
	Queues             []uint64 // queue IDs; deleted queues are skipped
}

func (c AimQueues) code(k *coder) Command {
	k.str(&c.Vhost)
	k.uint64(&c.Policies)
	listLength(k, &c.Aims)
	for i := range c.Aims {
		a := &c.Aims[i]
		k.str(&a.Ordinary)
		k.str(&a.Operator)
		listLength(k, &a.Queues)
		for i := range a.Queues {
			k.uint64(&a.Queues[i])
		}
	}
	return c
}

func (c AimQueues) apply(t *txn) error {
	v, ok := t.vhost(c.Vhost)
	if !ok {
		return noVhost(c.Vhost)
	}
	if v.policiesSum != c.Policies {
		return &Error{Err: ErrChanged, Kind: "vhost", Name: c.Vhost}
	}
	for _, a := range c.Aims {
		ordinary, operator := v.named(Found{c.Policies, a.Ordinary, a.Operator})
		for _, id := range a.Queues {
			q, _ := t.next.QueueByID(id)
			if p, ok := t.next.Placement(id); ok && q.Vhost == c.Vhost && !p.follows(q, ordinary, operator) {
				t.change(p, func(p *Placement) bool {
					s := q.settings(ordinary, operator)
					p.Wish = p.wishFor(&s)
					if p.overridden() && p.Ordered != queuePolicies(ordinary, operator) {
						p.CatchUp, p.StayBehind, p.Ordered = 0, 0, 0
					}
					t.aim(p, t.wanted(q, p))
					return true
				})
			}
		}
	}
	return nil
}

// Aims returns the commands that bring the placements in a virtual host in line with its policies, or
// none if they already are. Each command covers up to most queues. find returns a queue's policies,
// which must come from this view; it may be slow. The policies of a delay queue are those of its exchange.
func (v *View) Aims(vhost string, most int, find func(*Queue) (ordinary, operator *Policy)) (commands []AimQueues) {
	if v.cluster == nil {
		return nil
	}
	type names struct{ ordinary, operator string }
	var at map[names]int // index into the last command's Aims
	count := most
	for q := range v.AllQueues(vhost) {
		p, _ := v.Placement(q.ID)
		ordinary, operator := find(q)
		if q.DelaysFor != "" && q.settings(ordinary, operator).HAMinInSync == 1 {
			ordinary, operator = nil, nil // a broad policy that is meant for queues must not weaken delayed exchanges
		}
		if p.follows(q, ordinary, operator) {
			continue
		}
		if count++; count > most {
			commands = append(commands, AimQueues{Vhost: vhost, Policies: v.PoliciesSum(vhost)})
			at, count = map[names]int{}, 1
		}
		c, key := &commands[len(commands)-1], names{nameOf(ordinary), nameOf(operator)}
		i, known := at[key]
		if !known {
			i = len(c.Aims)
			at[key] = i
			c.Aims = append(c.Aims, Aim{Ordinary: key.ordinary, Operator: key.operator})
		}
		c.Aims[i].Queues = append(c.Aims[i].Queues, q.ID)
	}
	return commands
}

func nameOf(p *Policy) string {
	if p == nil {
		return ""
	}
	return p.Name
}

// settings resolves a queue's arguments and policies.
func (q *Queue) settings(ordinary, operator *Policy) policy.Settings {
	kind, _ := policy.ParseKind(q.Kind)
	s, _ := policy.Resolve(kind, q.Arguments, ordinary, operator)
	_, replicated := q.Arguments.Get(ReplicatedArgument)
	if q.DelaysFor != "" || replicated && s.HAMode == "" {
		s.HAMode, s.HAParams = "exactly", int64(groupSize)
	}
	return s
}

// named returns the policies named in f. A result is nil if f names no such policy, or if the policies
// have changed since the match.
func (v *vhostState) named(f Found) (ordinary, operator *Policy) {
	if f.Policies != v.policiesSum {
		return nil, nil
	}
	ordinary, _ = findPolicy(v.policies, f.Ordinary)
	operator, _ = findPolicy(v.operatorPolicies, f.Operator)
	return ordinary, operator
}

// PoliciesSum returns a checksum of all policies and operator policies of a virtual host, or 0 if it
// has none.
func (v *View) PoliciesSum(vhost string) uint64 {
	if s, ok := v.vhosts.get(vhost); ok {
		return s.policiesSum
	}
	return 0
}

// sumPolicies computes View.PoliciesSum from scratch. Policy commands update the sum incrementally.
func (v *vhostState) sumPolicies() (sum uint64) {
	for _, operator := range []bool{false, true} {
		list := *v.policyList(operator)
		for i := range list {
			sum += policySum(&list[i], operator)
		}
	}
	return sum
}

// policySum returns one policy's contribution to the sum.
func policySum(p *Policy, operator bool) uint64 {
	sum := sha256.Sum256(append(encodeRecord(policyRecord{p}), policyKey(p, operator)...))
	return binary.BigEndian.Uint64(sum[:])
}
