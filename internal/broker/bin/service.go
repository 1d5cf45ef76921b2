package bin

import (
	"fmt"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/api/archive"
	"amqpd/internal/broker/peers/peer"
)

// The services by which any node lists, undoes and forgets the removals of all nodes. The asking node has checked the user's rights.
const (
	serviceList     = "bin-list"
	serviceGiveBack = "bin-give-back"
	serviceReturn   = "bin-return"
	serviceForget   = "bin-forget"
	serviceStream   = "bin-stream"
	serviceFacts    = "bin-facts"
	serviceOutlook  = "bin-outlook"
	serviceTake     = "bin-take"
	serviceReplay   = "bin-replay"

	listTimeout = 5 * time.Second
	// workTimeout covers one step with the largest message, on a slow disk.
	workTimeout = 5 * time.Minute
)

// returnRequest carries one step's messages to the leader of their target.
type returnRequest struct {
	To       Target
	Messages []archive.Message
}

// Serve answers the requests of other nodes.
func (b *Bin) Serve() {
	peer.Answer(b.node, serviceList, listTimeout, b.List)
	peer.Answer(b.node, serviceGiveBack, workTimeout, b.GiveBack)
	peer.Answer(b.node, serviceReturn, workTimeout, func(r returnRequest) Outcome { return b.host.Return(r.To, r.Messages) })
	peer.Answer(b.node, serviceStream, workTimeout, b.host.FillStream)
	peer.Answer(b.node, serviceFacts, listTimeout, b.timesHere)
	peer.Answer(b.node, serviceOutlook, listTimeout, b.host.Outlook)
	peer.Answer(b.node, serviceForget, workTimeout, b.Forget)
	peer.Answer(b.node, serviceTake, workTimeout, b.Take)
	peer.Answer(b.node, serviceReplay, workTimeout, b.NoteReplay)
}

// Shares returns the shares that all nodes have for a query, by node name. missing names the nodes that did not answer.
func (b *Bin) Shares(q Query) (shares map[string][]Share, missing []string) {
	shares = map[string][]Share{}
	if !b.node.Single() {
		shares, missing = peer.AskAll[[]Share](b.node, serviceList, listTimeout, q)
	}
	shares[b.node.Name()] = b.List(q)
	return shares, missing
}

// GiveBackOn is GiveBack on the node with a name.
func (b *Bin) GiveBackOn(node string, r Request) (Progress, error) {
	return askNamed(b, node, serviceGiveBack, r, b.GiveBack)
}

// ForgetOn is Forget on the node with a name.
func (b *Bin) ForgetOn(node, id string) (messages int64, err error) {
	return askNamed(b, node, serviceForget, id, b.Forget)
}

// TakeOn is Take on the node with a name.
func (b *Bin) TakeOn(node string, t Taking) error {
	_, err := askNamed(b, node, serviceTake, t, b.Take)
	return err
}

// NoteReplayOn is NoteReplay on the node with a name.
func (b *Bin) NoteReplayOn(node string, n ReplayNote) (at int64, err error) {
	return askNamed(b, node, serviceReplay, n, b.NoteReplay)
}

// EndReplay makes all nodes forget the beginning of a replay. A node that does not answer only makes the next such replay continue this one.
func (b *Bin) EndReplay(fact Fact) {
	note := ReplayNote{Fact: fact, Ends: true}
	b.NoteReplay(note)
	if !b.node.Single() {
		peer.AskAll[int64](b.node, serviceReplay, listTimeout, note)
	}
}

// askNamed calls a service of another node, or its function if the name is this node's.
func askNamed[Q, A any](b *Bin, name, service string, question Q, here func(Q) A) (answer A, err error) {
	if name == b.node.Name() {
		return here(question), nil
	}
	n, known := b.node.View().NodeNamed(name)
	if !known {
		return answer, peer.Unavailable(fmt.Sprintf("node '%s' has left the cluster", name))
	}
	answer, err = peer.AskWhileUp[A](b.node, n.ID, service, workTimeout, question)
	if err != nil {
		return answer, peer.Unavailable(fmt.Sprintf("node '%s', which keeps the removal, did not answer: %v", name, err))
	}
	return answer, nil
}

// returnTo is Host.Return on the node with an ID.
func (b *Bin) returnTo(leader string, to Target, list []archive.Message) Outcome {
	if leader == b.node.ID() {
		return b.host.Return(to, list)
	}
	outcome, err := peer.AskWhileUp[Outcome](b.node, leader, serviceReturn, workTimeout, returnRequest{to, list})
	if err != nil {
		return Outcome{Unknown: true, Problem: fmt.Sprintf("node '%s', which leads '%s', did not answer: %v", b.node.NameOf(leader), to.Name, err)}
	}
	return outcome
}

// FillStreamOnLeader is Host.FillStream on the node that leads the step's stream.
func (b *Bin) FillStreamOnLeader(step StreamStep) StreamState {
	leader, err := b.host.LeaderOf(step.To)
	if err != nil {
		return StreamState{Problem: err.Error()}
	}
	if leader == b.node.ID() {
		return b.host.FillStream(step)
	}
	state, err := peer.AskWhileUp[StreamState](b.node, leader, serviceStream, workTimeout, step)
	if err != nil {
		return StreamState{Problem: fmt.Sprintf("node '%s', which leads '%s', did not answer: %v", b.node.NameOf(leader), step.To.Name, err)}
	}
	return state
}

// OutlookOnLeader is Host.Outlook on the node that leads a queue. It returns "" if that node does not answer.
func (b *Bin) OutlookOnLeader(of Target) api.Outlook {
	leader, err := b.host.LeaderOf(of)
	if err != nil {
		return ""
	}
	if leader == b.node.ID() {
		return b.host.Outlook(of)
	}
	outlook, _ := peer.Ask[api.Outlook](b.node, leader, serviceOutlook, listTimeout, of)
	return outlook
}
