package migrate

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/policy"
)

// This file makes sure that policies have the same effect on the target of a migration as on its source. Either may be a RabbitMQ.

const (
	// placementTimeout is how long a target may take to report the policies and replicas of new queues.
	placementTimeout = 10 * time.Second
	// namedDifferences is how many queues one warning names.
	namedDifferences = 20
)

// placed is a queue or exchange, with the policies and replicas that its broker reports.
type placed struct {
	Vhost, Name, Type string
	Policy            string
	OperatorPolicy    string `json:"operator_policy"`
	Exclusive         bool
	Members           any // a list of nodes, or something else while RabbitMQ has no statistics
	Mirrors           any `json:"slave_nodes"`
	Messages          *int64
	exchange          bool
}

// reported reports whether the fields are filled in. RabbitMQ has those of a queue only in its statistics.
func (p *placed) reported() bool { return p.exchange || p.Messages != nil }

func (p *placed) replicas() int {
	members, _ := p.Members.([]any)
	mirrors, _ := p.Mirrors.([]any)
	return max(len(members), 1+len(mirrors))
}

func readPlaced(ctx context.Context, n *nodeclient.Client) ([]placed, error) {
	var queues, exchanges []placed
	err := n.Do(ctx, http.MethodGet, "/api/queues?columns=vhost,name,type,policy,operator_policy,exclusive,members,slave_nodes,messages", nil, &queues)
	if err != nil {
		return nil, err
	}
	err = n.Do(ctx, http.MethodGet, "/api/exchanges?columns=vhost,name,policy", nil, &exchanges)
	for i := range exchanges {
		exchanges[i].exchange = true
	}
	queues = slices.DeleteFunc(queues, func(q placed) bool { return q.Exclusive || isCheckpoint(q.Name) || importer.IsRetired(q.Name) })
	return append(queues, exchanges...), err
}

// poll calls try once a second until it is done or fails, or for as long as the timeout.
func poll(ctx context.Context, timeout time.Duration, try func() (done bool, err error)) error {
	for deadline := time.Now().Add(timeout); ; {
		done, err := try()
		if done || err != nil || time.Now().After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// adaptPolicies changes the source's definitions where a policy would have another effect on the target, and says so.
func (m *migration) adaptPolicies(ctx context.Context, source *nodeclient.Client, definitions object, target *importplan.Target, toAmqpd bool) error {
	var matched []importplan.Matched
	err := poll(ctx, statisticsAge, func() (bool, error) {
		all, err := readPlaced(ctx, source)
		matched = nil
		for _, p := range all {
			kind, _ := policy.ParseKind(cmp.Or(p.Type, "classic"))
			one := importplan.Matched{Name: importplan.Name{Vhost: p.Vhost, Name: p.Name}, Target: kind.Target(), Policy: p.Policy, OperatorPolicy: p.OperatorPolicy}
			if p.exchange {
				one.Target = policy.TargetExchange
			}
			if p.Name != "" { // no policy applies to the default exchange
				matched = append(matched, one)
			}
		}
		return importplan.WinnersKnown(definitions, matched, target), err
	})
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	for _, note := range slices.Concat(importplan.KeepWinners(definitions, matched, target, toAmqpd), importplan.Unpin(definitions, target)) {
		m.Banner("  adapt   %s", note)
	}
	return nil
}

// verifyMove warns of the queues and exchanges that have another policy or fewer replicas on the target than on the source.
func (m *migration) verifyMove(ctx context.Context) {
	var found differences
	err := poll(ctx, placementTimeout, func() (bool, error) {
		from, err := readPlaced(ctx, m.source)
		if err != nil {
			return false, fmt.Errorf("the source: %w", err)
		}
		to, err := readPlaced(ctx, m.target)
		found = compare(from, to, m.targetNodes)
		return !found.mayPass && (!m.to.rabbitMQ || !found.policies), err
	})
	if err != nil {
		fmt.Fprintln(m.Err, "Warning: the policies and replicas are not verified:", err)
		return
	}
	for _, line := range found.lines() {
		fmt.Fprintln(m.Err, "Warning:", line)
	}
	if len(found.names) == 0 {
		m.Banner("Every queue on the target has the policy and the replicas that it has on the source.")
	}
}

// warnOfBehaviour names the streams and exchanges that amqpd and RabbitMQ treat differently, although their definitions are the same.
func (m *migration) warnOfBehaviour() {
	if m.from.rabbitMQ == m.to.rabbitMQ {
		return
	}
	d := differences{names: map[difference][]string{}}
	for key, q := range m.from.queues {
		if m.from.rabbitMQ && q.Type == "stream" && m.to.queues[key] != nil && m.to.settings(key).MaxAge >= 0 {
			same := difference{key.vhost, "max-age can empty a stream on amqpd, whereas RabbitMQ keeps the newest segment; " +
				"raise max-age if readers need older messages", false}
			d.names[same] = append(d.names[same], key.name)
		}
	}
	for key, x := range m.from.exchanges {
		hashes := strings.Contains(x.kind, "x-consistent-hash") || strings.Contains(x.kind, "x-modulus-hash")
		if hashes && m.to.exchanges[key] != nil {
			same := difference{key.vhost, "the target hashes keys to other queues, so new messages can overtake moved ones with the same key; " +
				"if their order matters, let the queues run empty before you publish there", true}
			d.names[same] = append(d.names[same], key.name)
		}
	}
	for _, line := range d.lines() {
		m.warn("%s", line)
	}
}

// difference is what some queues or exchanges of a virtual host have in common.
type difference struct {
	vhost, what string
	exchange    bool
}

type differences struct {
	names    map[difference][]string
	mayPass  bool // some may be due to statistics that lag, or to replicas that are being added
	policies bool // some are in policies, which RabbitMQ reports late after a change
}

func compare(source, target []placed, nodes int) differences {
	type key struct {
		queueKey
		exchange bool
	}
	there := map[key]*placed{}
	for i, p := range target {
		there[key{queueKey{p.Vhost, p.Name}, p.exchange}] = &target[i]
	}
	d := differences{names: map[difference][]string{}}
	for _, from := range source {
		to := there[key{queueKey{from.Vhost, from.Name}, from.exchange}]
		if to == nil { // the plan or the move has said why
			continue
		}
		note := func(mayPass bool, format string, args ...any) {
			same := difference{from.Vhost, fmt.Sprintf(format, args...), from.exchange}
			d.names[same] = append(d.names[same], from.Name)
			d.mayPass = d.mayPass || mayPass
		}
		if !from.reported() || !to.reported() {
			note(true, "the policy and replicas are not verified, because a broker reports none; run the command again")
			continue
		}
		d.policies = d.policies || from.Policy != to.Policy || from.OperatorPolicy != to.OperatorPolicy
		if from.Policy != to.Policy {
			note(false, "%s", otherPolicy("policy", from.Policy, to.Policy))
		}
		if from.OperatorPolicy != to.OperatorPolicy {
			note(false, "%s", otherPolicy("operator policy", from.OperatorPolicy, to.OperatorPolicy))
		}
		if to.replicas() < from.replicas() {
			note(to.replicas() < nodes, "%s on the target, and %d on the source; %s",
				terminal.Counted(int64(to.replicas()), "replica"), from.replicas(), replicaAdvice(to, from.replicas(), nodes))
		}
	}
	return d
}

func otherPolicy(kind, was, is string) string {
	switch {
	case was == "":
		return fmt.Sprintf("the %s is '%s' on the target, and none on the source; to undo that, change its pattern there", kind, is)
	case is == "":
		return fmt.Sprintf("the %s is '%s' on the source, and none on the target; compare its pattern, keys and apply-to there", kind, was)
	}
	return fmt.Sprintf("the %s is '%s' on the source, and '%s' on the target; to undo that, give '%[2]s' the higher priority there", kind, was, is)
}

func replicaAdvice(q *placed, wanted, nodes int) string {
	switch {
	case nodes < wanted:
		return "the target has only " + terminal.Counted(int64(nodes), "node")
	case q.Type == "quorum":
		return "add the others with rabbitmq-queues add_member"
	case q.Type == "stream":
		return "add the others with rabbitmq-streams add_replica"
	}
	return "check that the target's nodes run, and the ha-mode of the policy there"
}

func (d differences) lines() (lines []string) {
	for same, names := range d.names {
		slices.Sort(names)
		noun := "queue"
		if same.exchange {
			noun = "exchange"
		}
		lines = append(lines, importplan.List(noun, same.vhost, names, namedDifferences)+": "+same.what)
	}
	slices.Sort(lines)
	return lines
}
