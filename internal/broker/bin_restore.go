package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/linkrunner"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// This file has the part of an undo that restores definitions. Package bin makes the plan.

// planAttempts is how often an undo plans anew, because a definition has changed between its plan and its commit.
const planAttempts = 3

// plan returns what an undo does with the definitions of a removal, once it has checked the user's rights for that.
func (a *binAccess) plan(r *removal, vhost string, to UndoRequest) (*bin.Plan, error) {
	losses := r.losses
	if r.Reason != api.Changed {
		losses = losses.In(vhost)
	}
	if to.To != "" {
		losses = nil
	}
	node := a.b.node
	restoring := bin.Restoring{
		View: a.b.state.View(), Access: to.Access, NewerUsers: a.newerUsers(r, losses),
		Expects: node.Allows(peer.FeatureBinKeeps), Remembers: node.Allows(peer.FeatureFormerArguments),
	}
	p := restoring.Plan(losses)
	if r.Reason != api.Deleted && r.Reason != api.Changed { // the removal has taken only messages, so it does not matter how their queue is declared by now
		p.Skipped, p.IsPartial = nil, false
	}
	for _, step := range p.Steps {
		if err := a.mayRestore(step.Loss); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// newerUsers returns those names among the lost users and permissions that have gone to a new user since.
func (a *binAccess) newerUsers(r *removal, losses bin.Losses) map[string]bool {
	var access []*bin.Loss
	var facts []bin.Fact
	for i := range losses {
		if l := &losses[i]; l.IsAccess() {
			access, facts = append(access, l), append(facts, bin.UserName(l.Name))
		}
	}
	if len(facts) == 0 {
		return nil
	}
	created, _ := a.b.bin.Times(bin.UserCreated, facts) // a majority has noted each user, so a silent node does not matter
	newer := map[string]bool{}
	for i, l := range access {
		newer[l.Name] = newer[l.Name] || created[i] > max(l.At, r.record.At)
	}
	return newer
}

// restoreDefinitions plans and commits the definitions of an undo.
func (a *binAccess) restoreDefinitions(r *removal, vhost string, to UndoRequest, p *bin.Plan) (*bin.Plan, error) {
	err := a.b.commitPlan(a.Who, p)
	for attempt := 1; attempt < planAttempts && errors.Is(err, meta.ErrChanged); attempt++ {
		if p, err = a.plan(r, vhost, to); err == nil {
			err = a.b.commitPlan(a.Who, p)
		}
	}
	return p, err
}

// commandsOf returns the commands of some steps. A queue returns to the node that it was declared on, if that node is up.
func (b *Broker) commandsOf(steps []bin.Step) (commands []meta.Command) {
	for _, step := range steps {
		for _, c := range step.Commands {
			if put, isQueue := c.(meta.PutQueue); isQueue && !peer.IsUp(b.state.View(), put.Queue.Home) {
				put.Queue.Home = b.node.ID()
				c = put
			}
			commands = append(commands, c)
		}
	}
	return linkrunner.WithMarks(commands)
}

// commitPlan commits the steps of a plan, and waits until they are durable.
func (b *Broker) commitPlan(who Actor, p *bin.Plan) error {
	for _, step := range p.Steps {
		if err := b.entrance.begin(step.Loss.Vhost); err != nil {
			return err
		}
		b.entrance.end()
	}
	t := b.acquire()
	defer b.release(t)
	t.who = who
	t.who.Operation.Kind = "" // an undo adds what a removal has deleted, which is not worth listing
	for some := range slices.Chunk(p.Steps, peer.CommandsPerProposal) {
		if err := b.merge(t, b.commandsOf(some)); err != nil {
			return err
		}
		t.who.caller = nil // an undo that has begun is finished
	}
	b.awaitDurable(b.store.End())
	return nil
}

// TryUndo is the part of Undo that restores definitions, on a scratch copy. The result says what would be declared and skipped.
func (b *Broker) TryUndo(u BinUser, id string, to UndoRequest) (*Trial, api.Undone, error) {
	a := b.binAccess(u)
	r, vhost, err := a.findToUndo(id, to)
	if err != nil {
		return nil, api.Undone{}, err
	}
	p, err := a.plan(r, vhost, to)
	if err != nil {
		return nil, api.Undone{}, err
	}
	trial, err := b.Try(u.Who, meta.Merge{Commands: b.commandsOf(p.Steps)})
	if err != nil {
		return nil, api.Undone{}, err
	}
	for _, step := range p.Steps {
		if step.Loss.Vhost != "" && !slices.Contains(trial.Vhosts, step.Loss.Vhost) {
			trial.Vhosts = append(trial.Vhosts, step.Loss.Vhost)
		}
	}
	return trial, resultOf(r, p), nil
}

// resultOf returns the result of an undo that has restored its definitions, and no message yet.
func resultOf(r *removal, p *bin.Plan) api.Undone {
	return api.Undone{Declared: len(p.Steps), Skipped: p.Skipped, NeedsAccess: p.NeedsAccess, Paused: p.Paused, Added: r.Added}
}

// takeRestored takes the edits that are back out of the bins, and the deletions without messages whose definitions are back.
func (b *Broker) takeRestored(r *removal, p *bin.Plan, included []*removal, done *api.Undone) {
	takings := map[string]*bin.Taking{}
	var keys [][]byte
	for _, l := range p.Back {
		if !l.IsOfDeletion && (!l.IsAdded || len(p.Skipped) == 0) {
			keys = append(keys, l.Edit.Key)
		}
	}
	for _, node := range r.nodesWithEdits {
		takings[node] = &bin.Taking{ID: r.ID, Keys: keys}
	}
	for _, deletion := range included {
		for _, node := range deletion.Nodes {
			if takings[node] == nil {
				takings[node] = new(bin.Taking)
			}
			takings[node].Deletions = append(takings[node].Deletions, deletion.ID)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(takings)) {
		err := b.bin.TakeOn(node, *takings[node])
		if err != nil && takings[node].ID != "" { // a deletion that stays listed does no harm
			done.Problems = append(done.Problems, fmt.Sprintf("the definitions are back, but are still listed: %v", err))
		}
	}
}

// includedIn returns the deletions that a change names, as far as the user may see them. Those that have nothing but the
// definitions which the change has too are in the second list.
func (a *binAccess) includedIn(r *removal) (filled, empty []*removal) {
	if !slices.ContainsFunc(r.losses, func(l bin.Loss) bool { return l.Deletion != "" }) {
		return nil, nil
	}
	all, _ := a.collect(bin.Query{OmitsChanges: true}) // the caller reports the silent nodes
	for _, l := range r.losses {
		switch deletion := all[l.Deletion]; {
		case deletion == nil:
		case deletion.Messages > 0 || deletion.Kind == api.RemovedStream || deletion.Kind == api.RemovedVhost:
			filled = append(filled, deletion)
		default:
			empty = append(empty, deletion)
		}
	}
	return filled, empty
}

// undoChange is Undo for a change of the definitions. The definitions return first, and then the messages of the deleted queues.
func (a *binAccess) undoChange(ctx context.Context, r *removal, to UndoRequest, p *bin.Plan) (done api.Undone, err error) {
	b := a.b
	filled, empty := a.includedIn(r)
	for _, deletion := range filled {
		if deletion.Kind != api.RemovedStream && deletion.Kind != api.RemovedVhost {
			continue
		}
		if whole, err := a.find(deletion.ID); err == nil { // the undo of that deletion reports any error
			_ = b.withStreamsHeld(whole, whole.Vhost, "", func() error { return nil })
		}
	}
	if p, err = a.restoreDefinitions(r, "", to, p); err != nil {
		return done, err
	}
	done = resultOf(r, p)
	for _, deletion := range filled {
		more, err := b.Undo(ctx, a.BinUser, deletion.ID, UndoRequest{Access: to.Access})
		if err != nil {
			more.Problems = []string{fmt.Sprintf("the messages of the removal %s are still in the bin: %v", deletion.ID, err)}
		}
		done.Merge(&more)
	}
	a.giveBackStrays(ctx, r.losses.Strays(), &done)
	if silent := r.silentNodes(); silent != "" {
		done.Problems = append(done.Problems, silent)
	}
	isIncomplete := len(done.Problems) > 0 || done.Left > 0
	if isIncomplete { // the deleted objects stay listed, so that a second undo finds their messages
		p.Back = slices.DeleteFunc(p.Back, func(l *bin.Loss) bool { return l.Deletion != "" })
	}
	b.takeRestored(r, p, empty, &done)
	b.auditBin(a.Who, "bin.undo", r, done.Returned, "")
	return done, nil
}

// seesLoss reports whether the user may know of a lost definition. That is so if the API would show the user such an object.
func (a *binAccess) seesLoss(r *bin.Record, l *bin.Loss) bool {
	switch {
	case a.Administrator:
		return true
	case l.IsAccess(), l.Kind == "vhost", a.Outside && r.User != a.Who.User:
		return false
	case l.Kind == "global-parameter":
		return a.Policymaker
	case l.Kind == "parameter" && !a.Policymaker:
		return false
	}
	v, exists := a.b.state.View().Vhost(l.Vhost)
	return exists && v.Birth == l.Birth && r.Cluster == a.cluster && l.At >= a.since[l.Vhost] && a.agentIn(l.Vhost) != nil
}

// mayRestore returns an error unless the user could set a lost definition by hand. Only an administrator sees the definitions of
// a virtual host that is gone.
func (a *binAccess) mayRestore(l *bin.Loss) error {
	needs := func(isMet bool, tag string) error {
		if isMet {
			return nil
		}
		return amqp.AccessRefused(0, "user '%s' needs the tag %s for %s", a.Who.User, tag, bin.Describe(l.Definition))
	}
	switch c := l.Put.(type) {
	case meta.PutPolicy:
		if !c.Operator {
			return needs(a.Administrator || a.Policymaker, "policymaker")
		}
	case meta.PutGlobalParameter:
		if l.Name != meta.ClusterName {
			return needs(a.Administrator || a.Policymaker, "policymaker")
		}
	case meta.PutParameter:
		for _, vhost := range LocalVhosts(&c.Parameter) {
			if !a.Administrator && a.agentIn(vhost) == nil {
				return a.refusedIn(vhost)
			}
		}
		return needs(a.Administrator || a.Policymaker, "policymaker")
	case meta.PutQueue, meta.PutExchange, meta.Bind, meta.BindLongKey:
		if a.Administrator { // who could import the definition
			return nil
		}
		if agent := a.agentIn(l.Vhost); agent != nil {
			return agent.check(func(by *conn) error { return by.mayDeclareAgain(c) })
		}
		return a.refusedIn(l.Vhost)
	}
	return needs(a.Administrator, "administrator")
}

// mayDeclareAgain checks the permissions that a client would need for a declare or a bind.
func (c *conn) mayDeclareAgain(command meta.Command) error {
	var refusal *amqp.Error
	switch put := command.(type) {
	case meta.PutQueue:
		if refusal = c.authorize(0, configure, "queue", put.Queue.Name); refusal == nil {
			return c.mayDeadLetter(amqp.MethodQueueDeclare, put.Queue.Arguments, put.Queue.Name)
		}
	case meta.PutExchange:
		if refusal = c.authorize(0, configure, "exchange", put.Exchange.Name); refusal == nil {
			refusal = c.mayUseAlternate(put.Exchange.Name, put.Exchange.Arguments)
		}
	default:
		binding, _ := meta.BindingOf(command)
		refusal = c.mayBind(amqp.MethodQueueBind, &binding)
		if _, exists := c.vhost.router.Exchange(binding.Source); refusal == nil && !exists { // the undo may bring it back as a topic exchange
			refusal = c.authorizeTopic(amqp.MethodQueueBind, read, exchange.Exchange{Name: binding.Source, Type: exchange.Topic}, binding.Key)
		}
	}
	if refusal != nil {
		return refusal
	}
	return nil
}
