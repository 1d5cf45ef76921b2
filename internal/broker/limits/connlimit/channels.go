package connlimit

import (
	"math/rand/v2"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

const (
	// A share is 1/shareDivisor of the limit, beyond the channels that the node has.
	shareDivisor = 8
	// shareTime is how long a share lasts. It bounds the effect of one that another node could not take back.
	shareTime = time.Second
	// openAttempts limits how often a channel competes with others for the last places, with random pauses. Their
	// bound grows with each attempt, by attemptPause and the time that an attempt takes.
	openAttempts = 8
	attemptPause = 5 * time.Millisecond
)

// What an attempt does with the shares of other nodes.
const keepShares, takeShares = true, false

// Channels counts the channels on this node, and enforces their limits.
//
// A node that asks the others about a user also claims a share of that user's limit, within which it then opens channels
// without asking. It reserves before it asks, so of two nodes that ask at once, at least one counts the other. A node that
// finds no room takes back the shares of the others, so an unused share refuses nobody.
type Channels struct {
	node *peer.Node

	mu    sync.Mutex
	total int              // guarded by mu
	users map[string]*user // guarded by mu, with all that they hold
}

type user struct {
	open   int64
	asking int64  // channels that wait for the counts of other nodes
	share  *share // or nil

	contest *contest // or nil
}

// contest holds a user's channels that have found only reservations in their way. They take turns, because otherwise
// their own reservations could keep all of them out.
type contest struct {
	turn    chan struct{} // holds a value during a turn
	members int           // guarded by Channels.mu
	full    time.Time     // guarded by turn: the start of the last turn that found the limit reached
}

type share struct {
	upTo int64      // channels on this node
	view *meta.View // the share is valid with these limits and members; nil until all nodes have answered
}

// NewChannels returns the counts of a node without channels.
func NewChannels(node *peer.Node) *Channels { return &Channels{node: node, users: map[string]*user{}} }

// Serve offers Service. connections returns this node's other counts.
func (c *Channels) Serve(connections func(Client) Counts) {
	peer.Answer(c.node, Service, Timeout, func(r request) Counts {
		n := connections(Client{r.Vhost, r.User, r.Container})
		c.update(r.User, func(u *user) {
			n.Channels, n.Reserved = u.open, u.asking
			if !r.KeepShare {
				u.share = nil
			} else if u.share != nil {
				n.Reserved = max(u.asking, u.share.upTo-u.open)
			}
		})
		return n
	})
}

// update calls f with a user's counts, under mu.
func (c *Channels) update(name string, f func(*user)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.users[name]
	if u == nil {
		u = new(user)
		c.users[name] = u
	}
	f(u)
	if *u == (user{}) {
		delete(c.users, name)
	}
}

// Total returns the number of channels on this node.
func (c *Channels) Total() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total
}

// Of returns the number of a user's channels on this node.
func (c *Channels) Of(name string) (open int64) {
	c.update(name, func(u *user) { open = u.open })
	return open
}

// Close uncounts n channels of a user.
func (c *Channels) Close(name string, n int) {
	c.update(name, func(u *user) {
		u.open -= int64(n)
		c.total -= n
	})
}

// Open counts a new channel of a user, unless a limit refuses it (amqp-behaviour §1.10). nodeLimit is 0 for none.
func (c *Channels) Open(name string, nodeLimit int) *amqp.Error {
	o := opening{c: c, name: name, nodeLimit: nodeLimit}
	if o.attempt(keepShares) || o.attempt(takeShares) || o.compete() {
		return o.refusal
	}
	return o.userLimitError()
}

// opening is one call of Open.
type opening struct {
	c         *Channels
	name      string
	view      *meta.View
	limit     int64
	nodeLimit int

	claim   *share // of the current attempt, or nil
	decided bool
	full    bool // the user's limit is reached
	refusal *amqp.Error
}

// attempt asks the other nodes at most once, and reports whether the channel is decided.
func (o *opening) attempt(keep bool) bool {
	o.view = o.c.node.View()
	o.limit = LimitsOf(o.view, Client{User: o.name}).Channels
	o.c.update(o.name, o.begin)
	if !o.decided {
		others, complete := askPeers(o.c.node, request{User: o.name, KeepShare: keep})
		o.c.update(o.name, func(u *user) { o.end(u, others, complete) })
	}
	return o.decided
}

// compete makes further attempts in the user's contest. It returns false if the channel is left without a place.
func (o *opening) compete() bool {
	entered := time.Now()
	var k *contest
	o.c.update(o.name, func(u *user) { k = u.enterContest() })
	defer o.c.update(o.name, (*user).leaveContest)
	k.turn <- struct{}{}
	defer func() { <-k.turn }()
	if k.full.After(entered) { // one answer serves all that were waiting
		return false
	}
	began := time.Now()
	o.attempt(keepShares)
	step := attemptPause + time.Since(began)
	for n := 1; !o.decided && n <= openAttempts; n++ {
		if !o.attempt(takeShares) {
			o.c.node.Sleep(rand.N(time.Duration(n) * step))
		}
	}
	if o.full {
		k.full = began
	}
	return o.decided
}

func (u *user) enterContest() *contest {
	if u.contest == nil {
		u.contest = &contest{turn: make(chan struct{}, 1)}
	}
	u.contest.members++
	return u.contest
}

func (u *user) leaveContest() {
	u.contest.members--
	if u.contest.members == 0 {
		u.contest = nil
	}
}

// begin decides without other nodes if it can, and otherwise reserves.
func (o *opening) begin(u *user) {
	inShare := u.share != nil && u.share.view == o.view && u.open+u.asking < u.share.upTo
	if inShare || o.limit >= Unlimited || u.open >= o.limit || o.c.node.Single() {
		o.decide(u, 0)
		return
	}
	o.claim = nil
	if u.asking == 0 {
		o.claim = &share{upTo: u.open + 1 + o.limit/shareDivisor}
		u.share = o.claim
	}
	u.asking++
}

// end takes the counts of the other nodes. It leaves the channel undecided if only reservations are in its way.
func (o *opening) end(u *user, others Counts, complete bool) {
	u.asking--
	room := o.limit - others.Channels - others.Reserved
	fits := u.open+u.asking < room
	if fits || u.open+others.Channels >= o.limit {
		o.decide(u, others.Channels)
	}
	switch {
	case o.claim == nil || u.share != o.claim:
	case fits && complete:
		*u.share = share{min(u.share.upTo, room), o.view}
		o.c.expireLater(o.name, u.share)
	default:
		u.share = nil
	}
}

func (c *Channels) expireLater(name string, s *share) {
	time.AfterFunc(shareTime, func() {
		c.update(name, func(u *user) {
			if u.share == s {
				u.share = nil
			}
		})
	})
}

// decide counts or refuses the channel, given the user's channels on other nodes.
func (o *opening) decide(u *user, elsewhere int64) {
	o.decided = true
	switch {
	case u.open+elsewhere >= o.limit:
		o.full, o.refusal = true, o.userLimitError()
	case o.nodeLimit > 0 && o.c.total >= o.nodeLimit:
		o.refusal = amqp.NotAllowed(0, "number of channels opened on node '%s' has reached the maximum allowed limit of (%d)",
			o.c.node.Name(), o.nodeLimit).Because(amqp.CauseLimit)
	default:
		u.open++
		o.c.total++
	}
}

func (o *opening) userLimitError() *amqp.Error {
	return amqp.NotAllowed(0, "number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)",
		o.name, o.limit).Because(amqp.CauseLimit)
}
