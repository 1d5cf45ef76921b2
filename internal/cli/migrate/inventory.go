package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"amqpd/exchange"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/migrate/mover"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/policy"
	"amqpd/internal/rabbitmq/generation"
)

// queueKey names a queue.
type queueKey struct{ vhost, name string }

func (k queueKey) String() string { return fmt.Sprintf("queue '%s' in vhost '%s'", k.name, k.vhost) }

func (k queueKey) asStream() string {
	return fmt.Sprintf("stream '%s' in vhost '%s'", k.name, k.vhost)
}

func (k queueKey) planned() importplan.Name { return importplan.Name{Vhost: k.vhost, Name: k.name} }

func (k queueKey) compare(other queueKey) int {
	return cmp.Or(cmp.Compare(k.vhost, other.vhost), cmp.Compare(k.name, other.name))
}

// isCheckpoint reports whether a queue is one of migrate's own.
func isCheckpoint(name string) bool { return strings.HasPrefix(name, mover.MarkPrefix) }

// listedQueue is a queue as the management API lists it. RabbitMQ's statistics are a few seconds old,
// and missing for a new queue.
type listedQueue struct {
	Name, Vhost, Type, State string
	Policy                   string // "" until RabbitMQ has statistics
	OperatorPolicy           string `json:"operator_policy"`
	Exclusive, Durable       bool
	AutoDelete               bool `json:"auto_delete"`
	Arguments                map[string]any
	Consumers                int
	Ready                    int  `json:"messages_ready"`
	Unacknowledged           int  `json:"messages_unacknowledged"`
	Bytes                    int  `json:"message_bytes_ready"`
	DeadLetters              int  `json:"messages_dlx"` // those that wait for their destination
	Stale                    bool // only amqpd says so

	// A count that the broker has left out is 0 above. These say that such a 0 means nothing.
	lacksHeld       bool // Unacknowledged is missing
	lacksStatistics bool // Unacknowledged, Ready or Consumers is missing

	counted  bool              // Ready is not from statistics
	possible []policy.Settings // see possibleSettings
}

// UnmarshalJSON implements json.Unmarshaler, and notes which counts are missing.
func (q *listedQueue) UnmarshalJSON(data []byte) error {
	type fields listedQueue // without this method
	var counts struct {
		Consumers      *int
		Ready          *int `json:"messages_ready"`
		Unacknowledged *int `json:"messages_unacknowledged"`
	}
	err := cmp.Or(json.Unmarshal(data, (*fields)(q)), json.Unmarshal(data, &counts))
	q.lacksHeld = counts.Unacknowledged == nil
	q.lacksStatistics = q.lacksHeld || counts.Ready == nil || counts.Consumers == nil
	return err
}

// isDown reports whether the broker says that the queue does not work.
func (q *listedQueue) isDown() bool {
	return slices.Contains([]string{"down", "crashed", "stopped", "leaderless", "minority"}, q.State)
}

func (q *listedQueue) key() queueKey { return queueKey{q.Vhost, q.Name} }

// kind returns the queue's type, and false if amqpd does not support it. RabbitMQ before 3.8 reports
// no type.
func (q *listedQueue) kind() (kind policy.Kind, ok bool) {
	return policy.ParseKind(cmp.Or(q.Type, "classic"))
}

// heldWithoutConsumer reports whether a client holds messages from basic.get, or from a consumer that
// it cancelled without settling them.
func (q *listedQueue) heldWithoutConsumer() bool { return q.Unacknowledged > 0 && q.Consumers == 0 }

// policyKinds are the paths of policies and operator policies in the management API.
var policyKinds = [...]string{"policies", "operator-policies"}

// inventory holds a broker's queues and the policies that set their limits.
type inventory struct {
	generation generation.Generation
	rabbitMQ   bool // the broker is no amqpd
	queues     map[queueKey]*listedQueue
	policies   [len(policyKinds)][]policy.Policy
	matchers   map[*policy.Policy]*policy.Matcher // each for that policy alone, built on demand
	topics     map[string]*exchange.TopicPattern  // by binding key, built on demand

	// These are empty until readRouting.
	exchanges map[queueKey]*definedExchange
	bindings  map[queueKey][]definedBinding // by source
	bound     map[definedBinding]bool
	maxQueues map[string]int64 // by virtual host, for those with that limit
}

func newInventory() *inventory {
	return &inventory{
		queues: map[queueKey]*listedQueue{}, matchers: map[*policy.Policy]*policy.Matcher{}, maxQueues: map[string]int64{},
		exchanges: map[queueKey]*definedExchange{}, bindings: map[queueKey][]definedBinding{}, bound: map[definedBinding]bool{},
		topics: map[string]*exchange.TopicPattern{},
	}
}

// readInventory fetches a node's inventory.
func readInventory(ctx context.Context, n *nodeclient.Client) (*inventory, error) {
	const columns = "name,vhost,type,state,policy,operator_policy,exclusive,durable,auto_delete,arguments,consumers," +
		"messages_ready,messages_unacknowledged,message_bytes_ready,messages_dlx,stale"
	var overview struct {
		Version string `json:"rabbitmq_version"`
		Amqpd   string `json:"amqpd_version"`
	}
	var queues []*listedQueue
	v := newInventory()
	for path, answer := range map[string]any{
		"overview?columns=rabbitmq_version,amqpd_version": &overview, "queues?columns=" + columns: &queues,
		policyKinds[0]: &v.policies[0], policyKinds[1]: &v.policies[1],
	} {
		if err := n.Do(ctx, http.MethodGet, "/api/"+path, nil, answer); err != nil {
			return nil, err
		}
	}
	v.generation = generation.OfVersion(overview.Version)
	v.rabbitMQ = overview.Amqpd == ""
	for _, q := range queues {
		v.queues[q.key()] = q
	}
	return v, nil
}

// statisticsAge is the most that RabbitMQ's queue statistics lag by default: two intervals of 5 s.
const statisticsAge = 10 * time.Second

// settledInventory is readInventory for the source. If the statistics show messages held without a
// consumer, it waits for newer ones, because an interrupted run looks the same for a few seconds. It also
// waits for the winners of tied policies. It fails if a queue still has no statistics after the timeout.
func settledInventory(ctx context.Context, n *nodeclient.Client, timeout time.Duration) (v *inventory, err error) {
	var first *inventory
	var unreported []queueKey
	began := time.Now()
	err = poll(ctx, timeout, func() (bool, error) {
		v, err = readInventory(ctx, n)
		if err == nil {
			err = v.findDownQueues(ctx, n)
		}
		if err != nil {
			return false, err
		}
		first = cmp.Or(first, v)
		unreported = v.unreported(first)
		settled := time.Since(began) > statisticsAge || !slices.ContainsFunc(slices.Collect(maps.Values(v.queues)), v.isUnsettled)
		return settled && len(unreported) == 0, nil
	})
	if err != nil {
		return nil, err
	}
	if len(unreported) > 0 {
		return nil, v.unreportedError(unreported)
	}
	return v, v.readRouting(ctx, n)
}

func (v *inventory) isUnsettled(q *listedQueue) bool {
	return q.heldWithoutConsumer() || (q.Policy+q.OperatorPolicy == "" && len(v.possibleSettings(q.key())) > 1)
}

// merge updates v as if the definitions of other had been imported by a plan.
func (v *inventory) merge(other *inventory, p *importplan.Plan) {
	for key, q := range other.queues {
		if v.queues[key] == nil && !isCheckpoint(key.name) && !p.StaysDeleted(key.planned()) {
			v.queues[key] = &listedQueue{
				Name: q.Name, Vhost: q.Vhost, Type: q.Type, Durable: q.Durable, Arguments: q.Arguments, lacksStatistics: true, counted: true,
			}
		}
	}
	for _, q := range v.queues {
		q.Policy, q.OperatorPolicy, q.possible = "", "", nil
	}
	for _, x := range v.exchanges {
		x.policy = ""
	}
	v.addRouting(p.Definitions)
	v.addQueueLimits(p.Definitions)
	v.policies = [...][]policy.Policy{p.Policies, p.OperatorPolicies}
	clear(v.matchers)
}

// vhosts returns the virtual hosts that have queues.
func (v *inventory) vhosts() map[string]bool {
	set := map[string]bool{}
	for key := range v.queues {
		set[key.vhost] = true
	}
	return set
}

// topPriority returns the highest priority among a virtual host's policies, excluding migrate's own.
func (v *inventory) topPriority(vhost string) (top int) {
	for _, p := range slices.Concat(v.policies[:]...) {
		if p.Vhost == vhost && p.Name != moverName {
			top = max(top, p.Priority)
		}
	}
	return top
}

// candidates returns the policies of a kind in policyKinds that may apply to a queue or an exchange, the most likely first.
// An element is nil for no policy. Only a RabbitMQ has more than one: it has its own way to break a tie, and reports the
// winner in statistics that may be older than the policies.
func (v *inventory) candidates(kind int, key queueKey, target policy.Target, reported string) (top []*policy.Policy) {
	for i := range v.policies[kind] {
		p := &v.policies[kind][i]
		switch {
		case p.Vhost != key.vhost || !v.matches(p, key.name, target, reported):
		case len(top) == 0 || p.Priority > top[0].Priority:
			top = []*policy.Policy{p}
		case p.Priority == top[0].Priority:
			top = append(top, p)
		}
	}
	if len(top) == 0 {
		return []*policy.Policy{nil}
	}
	slices.SortFunc(top, func(a, b *policy.Policy) int { return cmp.Compare(b.Name, a.Name) })
	if !v.rabbitMQ {
		return top[:1]
	}
	winner := max(0, slices.IndexFunc(top, func(p *policy.Policy) bool { return p.Name == reported }))
	top[0], top[winner] = top[winner], top[0]
	return top
}

// matches reports whether a policy can apply. For a pattern that amqpd cannot compile, only the broker's report tells.
func (v *inventory) matches(p *policy.Policy, name string, target policy.Target, reported string) bool {
	m := v.matchers[p]
	if m == nil {
		m = (&policy.Matcher{Generation: v.generation.Number}).Renewed([]policy.Policy{*p})
		v.matchers[p] = m
	}
	if m.Named(p.Name) == nil {
		return p.Name == reported
	}
	return m.Match(name, target) != nil
}

// queueCandidates is candidates for a queue. While RabbitMQ has no statistics of the queue, no report rules out a policy
// whose pattern amqpd cannot compile.
func (v *inventory) queueCandidates(kind int, q *listedQueue, reported string) []*policy.Policy {
	queueKind, _ := q.kind()
	list := v.candidates(kind, q.key(), queueKind.Target(), reported)
	if !v.rabbitMQ || !q.lacksStatistics || reported != "" {
		return list
	}
	for i := range v.policies[kind] {
		p := &v.policies[kind][i]
		if p.Vhost == q.Vhost && v.matchers[p].Named(p.Name) == nil && (list[0] == nil || p.Priority >= list[0].Priority) {
			list = append(list, p)
		}
	}
	return list
}

// possibleSettings returns the settings that a queue may have, the most likely first. After the first call for a queue it is
// safe for concurrent use.
func (v *inventory) possibleSettings(key queueKey) []policy.Settings {
	q := v.queues[key]
	if q.possible != nil {
		return q.possible
	}
	kind, _ := q.kind()
	for _, own := range v.queueCandidates(0, q, q.Policy) {
		for _, operator := range v.queueCandidates(1, q, q.OperatorPolicy) {
			s, _ := policy.ResolveIn(v.generation.Number, kind, argumentTable(q.Arguments), own, operator)
			if s.MaxLength >= fillerLength {
				s.MaxLength = -1
			}
			if !v.rabbitMQ && strings.HasPrefix(key.name, meta.RecoveredPrefix) { // amqpd exempts what it has set aside
				s.MessageTTL, s.Expires, s.MaxLength, s.MaxBytes, s.MaxAge = -1, -1, -1, -1, -1
			}
			q.possible = append(q.possible, s)
		}
	}
	return q.possible
}

// settings returns the most likely settings of a queue.
func (v *inventory) settings(key queueKey) *policy.Settings { return &v.possibleSettings(key)[0] }

// defaultDeliveryLimit is the default delivery limit of quorum queues since RabbitMQ 4.0.
const defaultDeliveryLimit = 20
