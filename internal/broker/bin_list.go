package broker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/api/audit"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/policy"
)

// removal is one removal with the shares of all nodes.
type removal struct {
	api.Removal
	record      bin.Record
	last        int64 // the steady time of its newest messages
	definitions [][]byte
	edits       []bin.Edit
	// losses has the definitions and edits that the user may see, and hidesLosses says that there are others.
	losses         bin.Losses
	hidesLosses    bool
	unreadable     error // why there are no losses
	nodesWithEdits []string
	streams        []string // the names of those whose replicas are kept
	missing        []string // the nodes that did not answer
}

// collect merges the shares of the nodes into the removals that the user may see.
func (a *binAccess) collect(q bin.Query) (byID map[string]*removal, missing []string) {
	q.Histories, q.Since = true, a.since
	shares, missing := a.b.bin.Shares(q)
	erasures := a.b.state.View().Erasures() // a node that has just returned may not have applied them yet
	byID = map[string]*removal{}
	for _, node := range slices.Sorted(maps.Keys(shares)) {
		nodeID := a.b.idOfNode(node)
		for i := range shares[node] {
			s := &shares[node][i]
			if slices.ContainsFunc(erasures, func(e meta.Erasure) bool { return bin.IsErased(&e, nodeID, &s.Record) }) {
				continue
			}
			if byID[s.ID] == nil {
				byID[s.ID] = a.removalOf(s, missing)
			}
			byID[s.ID].add(node, s)
		}
	}
	maps.DeleteFunc(byID, func(_ string, r *removal) bool { return !a.sees(&r.record) || !a.addLosses(r, q) })
	return byID, missing
}

// addLosses decodes the definitions of a removal, and lists its objects. It returns false for a change that has lost nothing
// which the user may see and the query asks for.
func (a *binAccess) addLosses(r *removal, q bin.Query) bool {
	r.losses, r.unreadable = bin.Decode(r.definitions, r.edits)
	var view *meta.View
	if q.ID != "" {
		view = a.b.state.View()
	}
	if r.Reason == api.Changed {
		all := len(r.losses)
		r.losses = slices.DeleteFunc(r.losses, func(l bin.Loss) bool { return !a.seesLoss(&r.record, &l) })
		r.hidesLosses = len(r.losses) < all
	}
	vhosts := map[string]bool{}
	for i := range r.losses {
		switch l := &r.losses[i]; {
		case l.IsOfDeletion:
		case l.IsLost():
			r.Objects, vhosts[l.Vhost] = append(r.Objects, l.Object(view)), true
			v, exists := a.b.state.View().Vhost(l.Vhost)
			r.VhostReplaced = r.VhostReplaced || (exists && v.Birth != l.Birth)
		case l.IsAdded && l.Edit.Sum != nil:
			r.Added = append(r.Added, l.Object(nil))
		}
	}
	if r.Reason != api.Changed {
		return true
	}
	if len(vhosts) == 1 {
		r.Vhost = r.Objects[0].Vhost
	}
	return len(r.Objects) > 0 && (q.Scope.Vhost == "" || vhosts[q.Scope.Vhost])
}

func wallTime(steadyMillis int64) time.Time {
	return time.UnixMilli(steadyMillis + steady.Offset()).UTC()
}

// removalOf returns the removal that a share belongs to, still without any share.
func (a *binAccess) removalOf(s *bin.Share, missing []string) *removal {
	_, nameExists := a.b.state.View().Vhost(s.Vhost)
	return &removal{record: s.Record, missing: missing, Removal: api.Removal{
		ID: s.ID, Reason: s.Reason, Kind: s.Kind, Vhost: s.Vhost, Queue: s.Name, Until: wallTime(s.Until), Steps: s.Steps, Fates: map[string]int64{},
		VhostReplaced: s.Vhost != "" && nameExists && !a.hasItsVhost(&s.Record) && s.Reason != api.Changed,
		Operation:     s.Operation, ByClient: s.ByClient,
	}}
}

// add adds the share of the node with a name.
func (r *removal) add(node string, s *bin.Share) {
	r.Messages += s.Messages
	r.Bytes += s.Bytes
	r.NotKept += s.NotKept
	r.User, r.Incomplete = cmp.Or(r.User, s.User), r.Incomplete || s.Incomplete
	r.record.User, r.last = r.User, max(r.last, s.Last)
	r.At = wallTime(r.last)
	r.Until = slices.MinFunc([]time.Time{r.Until, wallTime(s.Until)}, time.Time.Compare)
	r.Nodes, r.definitions = append(r.Nodes, node), append(r.definitions, s.Declares...)
	r.streams = append(r.streams, s.Streams...)
	if len(s.Edits) > 0 {
		r.edits, r.nodesWithEdits = append(r.edits, s.Edits...), append(r.nodesWithEdits, node)
	}
	if len(s.Permissions) > 0 {
		r.record.Permissions = s.Permissions
	}
	if len(s.Queues) > len(r.record.Queues) {
		r.record.Queues = s.Queues
	}
	r.CompleteSince = slices.MaxFunc([]time.Time{r.CompleteSince, wallTime(cmp.Or(s.CompleteSince, s.At))}, time.Time.Compare)
	for fate, n := range s.Fates {
		r.Fates[fate] += n
	}
}

// BinScope narrows a list of removals.
type BinScope = bin.Scope

// Removals returns the removals of a scope in the bins of all nodes that a user may see, newest first. missing names the nodes that
// did not answer, and so may have more. Unless id is "", the list has only the removal with that ID.
func (b *Broker) Removals(u BinUser, scope BinScope, id string) (list []api.Removal, missing []string) {
	byID, missing := b.binAccess(u).collect(bin.Query{ID: id, Scope: scope})
	list = make([]api.Removal, 0, len(byID))
	for _, r := range byID {
		list = append(list, r.Removal)
	}
	slices.SortFunc(list, func(a, b api.Removal) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.ID, b.ID)) })
	return list, missing
}

// BinOutlook says whether the bin would keep the messages of a queue now. It returns "" if that is not known, or if the user may
// not read the queue.
func (b *Broker) BinOutlook(u BinUser, vhost, queue string) api.Outlook {
	v := b.vhost(vhost)
	if v == nil || b.binAccess(u).may(vhost, api.RemovedQueue, queue, read) != nil {
		return ""
	}
	to := bin.Target{Vhost: vhost, Birth: v.birth, Kind: api.RemovedQueue, Name: queue}
	if r := v.queue(queue); r != nil && r.stream != nil {
		to.Kind = api.RemovedStream
	}
	return b.bin.OutlookOnLeader(to)
}

// find returns a removal that the user may undo and forget. One that the user may not even see does not exist for that user.
func (a *binAccess) find(id string) (*removal, error) {
	if a.b.Paused() {
		return nil, ErrPaused
	}
	var r *removal
	var missing []string
	if id != "" {
		var byID map[string]*removal
		byID, missing = a.collect(bin.Query{ID: id})
		r = byID[id]
	}
	switch {
	case r == nil && len(missing) > 0:
		return nil, peer.Unavailable(fmt.Sprintf("no node that answers has the removal '%s', but it may be on %s: try again when all nodes are back",
			amqp.Cut(id, policy.MaxName), strings.Join(missing, " or ")))
	case r == nil:
		return nil, amqp.NotFound(0, "no removal '%s' is in the bin: it may have been undone or forgotten, or its time is over", amqp.Cut(id, policy.MaxName))
	}
	return r, a.mayChange(&r.record)
}

// silentNodes says which nodes may keep more of a removal. A purge or the deletion of a queue is on one node.
func (r *removal) silentNodes() string {
	if len(r.missing) == 0 || (r.Kind != api.RemovedVhost && r.Reason != api.History && !r.record.IsSpread) {
		return ""
	}
	return fmt.Sprintf("%s did not answer, and may keep more of this removal: repeat this when all nodes are back", strings.Join(r.missing, " and "))
}

func (b *Broker) auditBin(who Actor, action string, r *removal, messages int64, to string) {
	b.Audit(AuditEvent{
		Actor: who, Action: action, Vhost: r.Vhost, Object: r.Queue, Detail: fmt.Sprintf("id=%s messages=%d", r.ID, messages),
		Facts: audit.Facts{Removal: r.ID, Messages: &messages, Target: string(r.Kind), Queue: to, Definitions: len(r.Objects)},
	})
}
