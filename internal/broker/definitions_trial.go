package broker

import (
	"io"
	"log/slog"

	"amqpd/amqp"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/declare/match"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// Trial is a change of the definitions that was applied to a scratch copy. It tells what the change would do to each queue,
// with the functions that match, resolve and place the queue when the change is made. It takes no queue's lock, and is not
// safe for concurrent use.
type Trial struct {
	Before, After *meta.View
	Generation    int            // as in Broker.Generation
	Skipped       []meta.Command // what an import leaves out, such as the PutQueue of a queue that exists
	HashWarnings  []string       // about the users of an import whose password hashes cannot be verified
	Vhosts        []string       // those in which an undo restores definitions

	b             *Broker
	before, after meta.Forecast
	compiled      map[string]*trialPolicies // by virtual host
}

// trialPolicies has the policies of one virtual host before and after a trial.
type trialPolicies struct {
	vhost         *vhost // nil if the trial creates it
	before, after *match.Policies
}

// QueueOutcome is how a queue runs under one set of definitions.
type QueueOutcome struct {
	Queue                  *meta.Queue
	Policy, OperatorPolicy *policy.Policy // nil for none
	Effective              policy.Definition
	Settings               policy.Settings
	Replicas               int // including the leader
}

// Try is Apply on a scratch copy. It changes nothing, and fails if the definitions would refuse the command.
func (b *Broker) Try(who Actor, c meta.Command) (*Trial, error) {
	before := b.state.View()
	c, err := b.complete(who, c)
	if err != nil {
		return nil, err
	}
	after, err := before.Try(c)
	if err != nil {
		return nil, err
	}
	return &Trial{
		Before: before, After: after, Generation: b.Generation(),
		b: b, before: before.Forecast(), after: after.Forecast(), compiled: map[string]*trialPolicies{},
	}, nil
}

// TryDefinitions is Import on a scratch copy.
func (b *Broker) TryDefinitions(who Actor, r io.Reader, o ImportOptions) (*Trial, error) {
	var skipped []meta.Command
	commands, err := b.readDefinitions(r, o, slog.New(slog.DiscardHandler), func(c meta.Command) { skipped = append(skipped, c) })
	if err != nil {
		return nil, err
	}
	t, err := b.Try(who, meta.Merge{Commands: commands})
	if err != nil {
		return nil, err
	}
	t.Skipped, t.HashWarnings = skipped, defs.HashWarnings(commands)
	return t, nil
}

// TryQueueArguments is SetQueueArguments on a scratch copy. It needs the same permissions.
func (a *Agent) TryQueueArguments(name string, set amqp.Table, remove []string) (t *Trial, err error) {
	err = a.withConfigurable(name, func(c *conn, q *queueRef) error {
		change, err := changedArguments(c, q, set, remove)
		if err == nil {
			t, err = a.b.Try(a.who, change)
		}
		return err
	})
	return t, err
}

// Queue returns the outcomes for a queue of After. before.Queue is nil if the change creates the queue.
func (t *Trial) Queue(d *meta.Queue) (before, after QueueOutcome) {
	ps := t.policiesOf(d.Vhost)
	found := &match.Result{}
	if old, exists := t.Before.QueueByID(d.ID); exists {
		found = ps.matchBefore(old)
		before = t.outcome(t.Before, t.before, old, found)
	}
	if found.By != ps.after {
		found = ps.after.FindAgain(d.DeclaredName(), defs.KindOf(d.Arguments).Target(), found)
	}
	if d == before.Queue && ps.before == ps.after {
		return before, before
	}
	return before, t.outcome(t.After, t.after, d, found)
}

// ExchangePolicy returns the policy of an exchange before and after the change, or nil for none.
func (t *Trial) ExchangePolicy(x *meta.Exchange) (before, after *policy.Policy) {
	ps := t.policiesOf(x.Vhost)
	found := ps.before.Find(x.Name, policy.TargetExchange)
	if ps.before == ps.after {
		return found.Ordinary, found.Ordinary
	}
	return found.Ordinary, ps.after.FindAgain(x.Name, policy.TargetExchange, found).Ordinary
}

func (t *Trial) outcome(view *meta.View, forecast meta.Forecast, d *meta.Queue, f *match.Result) QueueOutcome {
	s, applied := t.b.settingsOf(d, f)
	o := QueueOutcome{
		Queue: d, Policy: f.Ordinary, OperatorPolicy: f.Operator, Effective: applied.effective, Settings: s,
		Replicas: forecast.Replicas(d, f.Ordinary, f.Operator),
	}
	if growth, grows := view.Growth(d, s.TargetGroupSize); grows { // see clusterMonitor.growQueues
		o.Replicas = len(growth.Target)
	}
	return o
}

// policiesOf compiles only the patterns that the running virtual host does not have.
func (t *Trial) policiesOf(vhost string) *trialPolicies {
	if ps := t.compiled[vhost]; ps != nil {
		return ps
	}
	in := func(view *meta.View, known *match.Policies) *match.Policies {
		if known != nil && known.Sum == view.PoliciesSum(vhost) {
			return known
		}
		return match.Compile(known, t.Generation, view, vhost)
	}
	ps := &trialPolicies{vhost: t.b.vhost(vhost), before: in(t.Before, t.b.compiledPolicies(vhost))}
	ps.after = in(t.After, ps.before)
	t.compiled[vhost] = ps
	return ps
}

// matchBefore returns the policies that a queue has. It reuses the match of the running queue if that is current.
func (ps *trialPolicies) matchBefore(d *meta.Queue) *match.Result {
	if ps.vhost != nil {
		if r := ps.vhost.queue(d.Name); r != nil && r.id == d.ID {
			if f := r.policies.Load(); f.By == ps.before {
				return f
			}
		}
	}
	return ps.before.Find(d.DeclaredName(), defs.KindOf(d.Arguments).Target())
}
