package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/cluster/meta"
)

// UndoRequest says what an undo brings back, and where the messages go.
type UndoRequest struct {
	// To names a queue for the messages, which is declared if it does not exist. With "", they return to where they came from.
	To string
	// Vhost is that of To, or the name under which a deleted virtual host returns. It is the removal's own if it is "", or the default
	// virtual host if the removal has none.
	Vhost string
	// Access also brings back users and permissions.
	Access bool
	// Only chooses the messages, if it has a condition. Acknowledged messages return only if it names their fate.
	Only Conditions
}

// Undo restores the definitions that a removal has deleted or overwritten, and puts its messages back behind those that the queue has
// now. It stops when ctx ends. Whatever has not returned stays in the bin, so an undo can be repeated. After an error no message has
// returned. The error is an *amqp.Error, wraps ErrUnavailable, or is one of Import.
func (b *Broker) Undo(ctx context.Context, u BinUser, id string, to UndoRequest) (done api.Undone, err error) {
	a := b.binAccess(u)
	r, vhost, err := a.findToUndo(id, to)
	if err != nil {
		return done, err
	}
	p, err := a.plan(r, vhost, to)
	if err != nil {
		return done, err
	}
	if r.Reason == api.Changed {
		return a.undoChange(ctx, r, to, p)
	}
	err = b.withStreamsHeld(r, vhost, to.To, func() (err error) {
		if to.To != "" {
			return a.declareOther(r, vhost, to.To)
		}
		p, err = a.restoreDefinitions(r, vhost, to, p)
		return err
	})
	if err != nil {
		return done, err
	}
	v, exists := b.state.View().Vhost(vhost)
	if !exists || (!u.Administrator && vhost == r.Vhost && v.Birth != r.record.Birth) {
		return done, amqp.NotFound(0, "vhost '%s' was deleted", vhost)
	}
	done = resultOf(r, p)
	done.Permissions = r.record.Permissions
	silent := r.silentNodes()
	request := bin.Request{ID: id, Vhost: vhost, Birth: v.Birth, To: to.To, IsPartial: silent != "" || p.IsPartial || !to.Only.IsEmpty()}
	request.Selection = a.selection(r, &to.Only)
	if slices.Contains(to.Only.Fates, api.Acked) {
		err = b.replay(ctx, r, request, &done)
	} else {
		request.Selection.Except = []string{api.Acked}
		b.giveBackAll(ctx, r, request, &done)
	}
	if err != nil {
		return done, err
	}
	if since := to.Only.Since; r.NotKept > 0 && since != 0 && since <= r.CompleteSince.UnixMilli() {
		done.Problems = append(done.Problems, fmt.Sprintf("the history is complete only since %s, because the bin had no room for earlier messages", r.CompleteSince.Format(time.RFC3339)))
	}
	b.takeRestored(r, p, nil, &done)
	if r.Kind == api.RemovedVhost {
		a.giveBackStrays(ctx, r.losses.In(vhost).Strays(), &done)
	}
	if silent != "" {
		done.Problems = append(done.Problems, silent)
	}
	b.auditBin(u.Who, "bin.undo", r, done.Returned, to.To)
	return done, nil
}

// giveBackAll lets each node return its share of a removal.
func (b *Broker) giveBackAll(ctx context.Context, r *removal, request bin.Request, done *api.Undone) {
	for _, node := range r.Nodes {
		b.giveBack(ctx, node, request, done)
	}
}

// replay is giveBackAll for acknowledged messages. It returns each of them once, even if it is interrupted and repeated.
func (b *Broker) replay(ctx context.Context, r *removal, request bin.Request, done *api.Undone) error {
	request.Replay = bin.Replay(r.ID, &request.Selection)
	began, _ := b.bin.Times(bin.ReplayBegun, []bin.Fact{request.Replay}) // the caller reports the silent nodes
	request.ReplayAt, done.Continued = began[0], began[0] != 0
	for i := 0; i < len(r.Nodes) && !done.Continued; i++ {
		at, err := b.bin.NoteReplayOn(r.Nodes[i], bin.ReplayNote{Fact: request.Replay})
		if err != nil {
			return err
		}
		request.ReplayAt = max(request.ReplayAt, at)
	}
	b.giveBackAll(ctx, r, request, done)
	if done.Left > 0 || len(done.Problems) > 0 || len(r.missing) > 0 || ctx.Err() != nil {
		return nil
	}
	b.bin.EndReplay(request.Replay)
	return nil
}

// findToUndo is find for an undo. It also checks the request, and returns the virtual host into which the removal returns.
func (a *binAccess) findToUndo(id string, to UndoRequest) (r *removal, vhost string, err error) {
	if r, err = a.find(id); err != nil {
		return nil, "", err
	}
	if r.unreadable != nil {
		return nil, "", r.unreadable
	}
	vhost = cmp.Or(to.Vhost, r.Vhost, a.b.initial.Default.Vhost)
	_, vhostExists := a.b.state.View().Vhost(vhost)
	switch {
	case !to.Only.IsEmpty() && r.Kind != api.RemovedQueue && r.Kind != api.RemovedExchange:
		err = amqp.PreconditionFailed(0, "a filter chooses among the messages of one queue or exchange, so this removal can be undone only as a whole")
	case !to.Only.IsEmpty() && ((to.Only.Queue != "" && to.Only.Queue != r.Queue) || (to.Only.Removal != "" && to.Only.Removal != id)):
		err = amqp.PreconditionFailed(0, "the filter names another queue or removal than that of the undo")
	case !to.Only.IsEmpty() && a.b.checkConditions(&to.Only) != nil:
		err = a.b.checkConditions(&to.Only)
	case r.Reason == api.Changed && (to.To != "" || (to.Vhost != "" && to.Vhost != r.Vhost)):
		err = amqp.PreconditionFailed(0, "definitions return to where they were, so their undo takes no other queue or virtual host")
	case r.Reason == api.Changed:
	case r.Kind == api.RemovedDirectory:
		err = amqp.PreconditionFailed(0, "a data directory cannot return to a running node; the list of the bin has the steps that bring its messages back")
	case to.To != "" && r.Kind == api.RemovedVhost:
		err = amqp.PreconditionFailed(0, "the messages of a virtual host return to their own queues, and cannot go to one other queue; the virtual host can return under another name")
	case to.To == "" && r.Reason == api.Undefined:
		err = amqp.PreconditionFailed(0, "the %s of these messages is not known, so name a %[1]s for them", r.Kind)
	case to.To == "" && vhost != r.Vhost && r.Kind != api.RemovedVhost:
		err = amqp.PreconditionFailed(0, "another virtual host needs the name of a queue for the messages")
	case !vhostExists && r.Kind != api.RemovedVhost:
		err = amqp.PreconditionFailed(0, "vhost '%s' does not exist: undo its deletion first, or name a queue in another virtual host", vhost)
	case to.To != "":
		err = a.may(vhost, api.RemovedQueue, to.To, configure, write)
	}
	return r, vhost, err
}

// giveBackStrays returns the messages that nodes have found without a name since some queues were deleted, if they are from those queues.
func (a *binAccess) giveBackStrays(ctx context.Context, queues map[string]meta.Definition, done *api.Undone) {
	if len(queues) == 0 {
		return
	}
	all, _ := a.collect(bin.Query{Scope: bin.Scope{Unnamed: true}, OmitsChanges: true}) // the caller reports the silent nodes
	for _, id := range slices.Sorted(maps.Keys(all)) {
		queue, isStray := queues[id]
		if v, exists := a.b.state.View().Vhost(queue.Vhost); isStray && exists {
			a.b.giveBack(ctx, all[id].Nodes[0], bin.Request{ID: id, Vhost: v.Name, Birth: v.Birth, To: queue.Name}, done)
		}
	}
}

// giveBack lets one node return its share of a removal, and adds the result to done.
func (b *Broker) giveBack(ctx context.Context, node string, request bin.Request, done *api.Undone) {
	for {
		if ctx.Err() != nil {
			done.Problems = append(done.Problems, ctx.Err().Error())
			return
		}
		progress, err := b.bin.GiveBackOn(node, request)
		if err != nil {
			done.Problems = append(done.Problems, fmt.Sprintf("%v; more messages may have returned than are counted here", err))
			return
		}
		done.Merge(&api.Undone{
			Returned: progress.Returned, Expired: progress.Expired, Damaged: progress.Damaged, Left: progress.Left, Retained: progress.Retained,
			RolledBack: progress.RolledBack, Duplicates: progress.Duplicates, Problems: progress.Problems,
		})
		if progress.Done {
			return
		}
		request.From = progress.Next
	}
}

// declareOther declares the queue or stream that is to get a removal's messages, if it is missing.
func (a *binAccess) declareOther(r *removal, vhost, name string) error {
	if _, exists := a.b.state.View().Queue(vhost, name); exists {
		return nil
	}
	declare := amqp.QueueDeclare{Queue: name, Durable: true}
	if r.Kind == api.RemovedStream {
		declare.Arguments = amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("stream")}}
	}
	_, err := a.agents[vhost].DeclareQueue(declare)
	return err
}
