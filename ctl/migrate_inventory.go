package ctl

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

	"amqpd/internal/generation"
	"amqpd/internal/importplan"
	"amqpd/migrate"
	"amqpd/policy"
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
func isCheckpoint(name string) bool { return strings.HasPrefix(name, migrate.MarkPrefix) }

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
	Ready                    int `json:"messages_ready"`
	Unacknowledged           int `json:"messages_unacknowledged"`
	Bytes                    int `json:"message_bytes_ready"`
	DeadLetters              int `json:"messages_dlx"` // those that wait for their destination
}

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
	queues     map[queueKey]*listedQueue
	policies   [len(policyKinds)][]policy.Policy
	matchers   map[string][]*policy.Matcher // by virtual host, built on demand
}

// readInventory fetches a node's inventory.
func readInventory(ctx context.Context, n *node) (*inventory, error) {
	const columns = "name,vhost,type,state,policy,operator_policy,exclusive,durable,auto_delete,arguments,consumers," +
		"messages_ready,messages_unacknowledged,message_bytes_ready,messages_dlx"
	var overview struct {
		Version string `json:"rabbitmq_version"`
	}
	var queues []*listedQueue
	v := &inventory{queues: map[queueKey]*listedQueue{}, matchers: map[string][]*policy.Matcher{}}
	for path, answer := range map[string]any{
		"overview?columns=rabbitmq_version": &overview, "queues?columns=" + columns: &queues,
		policyKinds[0]: &v.policies[0], policyKinds[1]: &v.policies[1],
	} {
		if err := n.do(ctx, http.MethodGet, "/api/"+path, nil, answer); err != nil {
			return nil, err
		}
	}
	v.generation = generation.OfVersion(overview.Version)
	for _, q := range queues {
		v.queues[queueKey{q.Vhost, q.Name}] = q
	}
	return v, nil
}

// statisticsAge is the most that RabbitMQ's queue statistics lag by default: two intervals of 5 s.
const statisticsAge = 10 * time.Second

// settledInventory is readInventory for the source. If the statistics show messages held without a
// consumer, it waits for newer ones, because an interrupted run looks the same for a few seconds.
func settledInventory(ctx context.Context, n *node) (v *inventory, err error) {
	err = poll(ctx, statisticsAge, func() (bool, error) {
		v, err = readInventory(ctx, n)
		if err != nil {
			return false, err
		}
		return !slices.ContainsFunc(slices.Collect(maps.Values(v.queues)), (*listedQueue).heldWithoutConsumer), nil
	})
	return v, err
}

// merge updates v as if the definitions of other had been imported by a plan.
func (v *inventory) merge(other *inventory, p *importplan.Plan) {
	for key, q := range other.queues {
		if v.queues[key] == nil && !isCheckpoint(key.name) && !p.StaysDeleted(key.planned()) {
			v.queues[key] = &listedQueue{Name: q.Name, Vhost: q.Vhost, Type: q.Type, Durable: q.Durable, Arguments: q.Arguments}
		}
	}
	for _, q := range v.queues {
		q.Policy, q.OperatorPolicy = "", ""
	}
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
		if p.Vhost == vhost && p.Name != mover {
			top = max(top, p.Priority)
		}
	}
	return top
}

// values returns the values that a queue's x-KEY argument, policy and operator policy give for a key.
// Policies are matched here, because RabbitMQ reports a queue's policies only with its statistics.
func (v *inventory) values(q *listedQueue, key string) (values []any) {
	if v.matchers[q.Vhost] == nil {
		for _, all := range v.policies {
			own := slices.DeleteFunc(slices.Clone(all), func(p policy.Policy) bool { return p.Vhost != q.Vhost })
			v.matchers[q.Vhost] = append(v.matchers[q.Vhost], (&policy.Matcher{Generation: v.generation.Number}).Renewed(own))
		}
	}
	if value, ok := q.Arguments["x-"+key]; ok {
		values = append(values, value)
	}
	kind, _ := q.kind()
	for i, reported := range []string{q.Policy, q.OperatorPolicy} {
		m := v.matchers[q.Vhost][i]
		p := m.Match(q.Name, kind.Target())
		winner := m.Named(reported)
		if p != nil && winner != nil && winner.Priority == p.Priority { // RabbitMQ has its own way to break a tie
			p = winner
		}
		if p != nil && p.Definition[key] != nil {
			values = append(values, p.Definition[key])
		}
	}
	return values
}

// limit returns the lowest value for a key, or nil if there is none. Negative values mean no limit.
func (v *inventory) limit(q *listedQueue, key string) (lowest *int) {
	for _, value := range v.values(q, key) {
		if n, err := json.Number(fmt.Sprint(value)).Int64(); err == nil && n >= 0 && (lowest == nil || int(n) < *lowest) {
			lowest = new(int(n))
		}
	}
	return lowest
}

// defaultDeliveryLimit is the default delivery limit of quorum queues since RabbitMQ 4.0.
const defaultDeliveryLimit = 20

// deliveryLimit returns how often a message may be requeued, or nil if there is no limit.
func (v *inventory) deliveryLimit(q *listedQueue) *int {
	switch {
	case q.Type == "classic" && len(v.values(q, "delayed-retry-min")) > 0: // only amqpd has these
	case q.Type != "quorum":
		return nil
	case generation.DefaultDeliveryLimit.In(v.generation.Number) && len(v.values(q, "delivery-limit")) == 0:
		return new(defaultDeliveryLimit)
	}
	return v.limit(q, "delivery-limit")
}
