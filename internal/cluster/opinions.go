package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// serviceOpinion is the service on which a member asks another what it sees, before it acts on an
// observation that may be its own fault.
const serviceOpinion = "opinion"

const (
	// probeTimeout limits a probe.
	probeTimeout = time.Second
	// opinionTimeout limits a request for opinions, which may take several round trips over a slow link.
	opinionTimeout = 3 * time.Second
	// opinionGrace is how long further opinions are awaited once there are enough.
	opinionGrace = 50 * time.Millisecond
	// firstRetry is the first of the doubling pauses between attempts that may succeed at any moment.
	firstRetry = 2 * time.Millisecond
)

// inquiry is a request to serviceOpinion.
type inquiry struct {
	Suspect string `json:",omitempty"` // ID of a node to probe
	Measure bool   `json:",omitempty"` // asks for opinion.Trip
	Silence bool   `json:",omitempty"` // asks whether the Raft leader is silent or late, in opinion.Refused
	Ping    bool   `json:",omitempty"` // asks only for an immediate reply
	LogEnd  bool   `json:",omitempty"` // asks for opinion.LastTerm, Voters, State and Leader
}

// opinion is the reply to an inquiry.
type opinion struct {
	id   string        // the member that replied
	took time.Duration // from the inquiry to the reply

	Refused  bool          // the suspect's port refuses connections; but see inquiry.Silence
	Reached  bool          // the suspect answers
	Term     uint64        // the member's Raft term
	Last     uint64        // index of the last entry in its Raft log
	LastTerm uint64        `json:",omitempty"` // term of that entry, if asked for
	Voters   []string      `json:",omitempty"` // according to that log; likewise
	State    NodeState     `json:",omitempty"` // comes with LastTerm
	Leader   string        `json:",omitempty"` // name of the leader that the member follows; likewise
	Campaign bool          // it is a candidate in an election
	Eligible bool          // it is able and willing to lead
	Sync     time.Duration // the slowest of its latest writes to the Raft log
	Trip     time.Duration // its round trip to a majority of the voters, if asked for
}

// serveOpinion replies to one inquiry.
func (n *Node) serveOpinion(_ Peer, conn net.Conn) {
	conn.SetDeadline(time.Now().Add(opinionTimeout))
	var q inquiry
	if json.NewDecoder(conn).Decode(&q) != nil || n.consensus() == nil {
		return
	}
	if q.Ping {
		json.NewEncoder(conn).Encode(opinion{})
		return
	}
	reached, refused := q.Suspect == n.config.ID || n.hasSession(q.Suspect), false
	if q.Suspect != "" && !reached {
		err := n.probe(n.ctx, q.Suspect)
		reached, refused = err == nil, isRefusal(err)
	}
	o := n.ownOpinion()
	o.Reached, o.Refused = reached, refused
	if q.LogEnd {
		o = n.withLogEnd(o)
	}
	if q.Silence {
		o.Refused = n.leaderIsLate()
	}
	if q.Measure {
		o.Trip = n.majorityTrip(n.ctx)
	}
	json.NewEncoder(conn).Encode(o)
}

// ownOpinion returns this node's opinion, without a suspect.
func (n *Node) ownOpinion() opinion {
	r := n.consensus()
	o := opinion{id: n.config.ID, Eligible: !n.draining.Load() && !n.closing.Load() && !n.full()}
	o.Campaign, o.Term, o.Last = r.State() == raft.Candidate, r.CurrentTerm(), r.LastIndex()
	if decodeProgress(n.branch.encoded()).era < eraOfTerm(o.Term) { // the node has yet to adopt the state of a force-booted node
		o.Eligible = false
	}
	_, o.Sync = n.raftLog.syncs.bounds()
	return o
}

// hasSession reports whether this process has an open session with the leader id.
func (n *Node) hasSession(id string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return id != "" && n.sessionWith == id
}

// opinions asks the given members at once. It returns when all have replied or failed, or shortly after
// enough of them have been refused by the suspect, so that a silent member delays nothing.
func (n *Node) opinions(ctx context.Context, ids []string, q inquiry, enough int) (all []opinion) {
	ctx, cancel := context.WithTimeout(ctx, opinionTimeout)
	defer cancel()
	replies := make(chan *opinion, len(ids))
	for _, id := range ids {
		go func() { replies <- n.opinionOf(ctx, id, q) }()
	}
	for range ids {
		o := <-replies
		if o == nil {
			continue
		}
		if all = append(all, *o); o.Refused && refusals(all) == enough {
			defer time.AfterFunc(opinionGrace, cancel).Stop()
		}
	}
	return all
}

// opinionOf asks one member. It returns nil if there is no reply before ctx ends.
func (n *Node) opinionOf(ctx context.Context, id string, q inquiry) *opinion {
	conn, err := n.dial(ctx, id, serviceOpinion)
	if err != nil {
		return nil
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	o, asked := &opinion{id: id}, time.Now()
	if json.NewEncoder(conn).Encode(q) != nil || json.NewDecoder(conn).Decode(o) != nil {
		return nil
	}
	o.took = time.Since(asked)
	return o
}

// refusals counts the members that the suspect has refused.
func refusals(all []opinion) (count int) {
	for _, o := range all {
		if o.Refused {
			count++
		}
	}
	return count
}

// probe checks whether a member accepts connections. A process that is exiting may still accept one and
// then reset it, which proves nothing, so that is tried again.
func (n *Node) probe(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for pause := firstRetry; ; pause *= 2 {
		conn, err := n.dial(ctx, id, serviceMeet)
		if err == nil {
			conn.Close()
		}
		if !hungUp(err) || pause > retryPause {
			return err
		}
		n.pause(pause)
	}
}

// isRefusal reports whether a dial failed because nothing listens on the port, or a firewall says so.
func isRefusal(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// otherVoters returns the voters except this node and the given one.
func (n *Node) otherVoters(except string) []string {
	return slices.DeleteFunc(n.voters(), func(id string) bool { return id == n.config.ID || id == except })
}
