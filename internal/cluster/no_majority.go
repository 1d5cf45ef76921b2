package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Only a leader can declare a node down. Without one, Member.Present keeps the value that it had when the majority was lost.
// So a node without a leader asks the other members itself. It uses their answers only to inform operators.

// rollCallInterval is the least time before a roll call. Most elections end sooner, and so cost none.
const rollCallInterval = time.Second

// NodeState is what a roll call has found out about a member. The values are sent to other nodes.
type NodeState string

// The states.
const (
	NodeUnknown  NodeState = ""         // it answers, but its release does not tell its state
	NodeServing  NodeState = "serving"  // it has run since before the outage
	NodeStarting NodeState = "starting" // it serves no clients until the cluster has a majority
	NodeRestored NodeState = "restored" // it is starting with an old copy of its disk; see restored_votes.go
	NodeSilent   NodeState = "silent"   // it does not answer
)

// Outage describes a cluster in which this node finds no leader. It does not change once it is published.
type Outage struct {
	// Summary says in a few words what is wrong, without a full stop. It names no node.
	Summary string
	// Cause says what the cluster waits for, and Advice what an operator can do. Both are sentences.
	Cause, Advice string
	// States has the state of each member, by ID. It is empty if this node is not a member.
	States map[string]NodeState
}

// String returns the whole description.
func (o *Outage) String() string { return o.Summary + ". " + o.Cause + " " + o.Advice }

// Absent reports whether a member is known to serve no clients, or cannot be reached. o may be nil.
func (o *Outage) Absent(id string) bool {
	if o == nil {
		return false
	}
	state := o.States[id]
	return state != NodeServing && state != NodeUnknown
}

// Outage returns nil while this node knows a leader, and during the first seconds without one. It does not block.
func (n *Node) Outage() *Outage { return n.formation.outage.Load() }

// sighting is a member's answer to a roll call.
type sighting struct {
	id, name string
	voter    bool
	state    NodeState
	leader   string // the name of the leader that the member follows, if any
	end      logEnd
}

// keepOutage keeps the result of Outage up to date.
func (n *Node) keepOutage() {
	for n.ctx.Err() == nil {
		leader, changed := n.leaderNow()
		if leader == "" {
			n.callRollUntilLed()
			continue
		}
		select {
		case <-changed:
		case <-n.ctx.Done():
		}
	}
}

// callRollUntilLed repeats the roll call until this node has a leader or is closed.
func (n *Node) callRollUntilLed() {
	ctx, cancel := n.whileLeads("")
	defer cancel()
	defer n.formation.outage.Store(nil)
	var names map[string]string
	for pause := rollCallInterval; sleep(ctx, pause); {
		if names == nil {
			names = n.unappliedNames()
		}
		members := n.callRoll(ctx, names)
		if ctx.Err() != nil {
			return
		}
		n.formation.outage.Store(describeOutage(members))
		pause = max(rollCallInterval, time.Duration(len(members))*discoveryPause) // each question costs a TLS handshake
	}
}

// callRoll asks all members at once, and returns them by name, with this node.
func (n *Node) callRoll(ctx context.Context, names map[string]string) (members []sighting) {
	servers := n.consensus().GetConfiguration().Configuration().Servers
	var others []string
	for _, server := range servers {
		if id := string(server.ID); id != n.config.ID {
			others = append(others, id)
		}
	}
	answers := append(n.opinions(ctx, others, inquiry{LogEnd: true}, 0), n.withLogEnd(n.ownOpinion()))
	for _, server := range servers {
		id := string(server.ID)
		s := sighting{id: id, name: cmp.Or(names[id], n.describe([]string{id})), voter: server.Suffrage == raft.Voter, state: NodeSilent}
		if i := slices.IndexFunc(answers, func(o opinion) bool { return o.id == id }); i >= 0 {
			s.state, s.leader, s.end = answers[i].State, answers[i].Leader, answers[i].logEnd()
		}
		members = append(members, s)
	}
	slices.SortFunc(members, func(a, b sighting) int { return cmp.Compare(a.name, b.name) })
	return members
}

// ownState returns this node's answer to a roll call.
func (n *Node) ownState() NodeState {
	switch {
	case n.isMember():
		return NodeServing
	case n.survey.restored.Load() && !n.survey.caughtUp.Load():
		return NodeRestored
	}
	return NodeStarting
}

// unappliedNames returns, by ID, the names in the registrations that are in the Raft log but are not applied yet. A node
// that starts without a majority applies only its snapshot, and would otherwise know most members by their addresses alone.
func (n *Node) unappliedNames() map[string]string {
	names := map[string]string{}
	for id, about := range n.loggedRegistrations(n.fsm.index()) {
		names[id] = cmp.Or(names[id], about.Name)
	}
	return names
}
