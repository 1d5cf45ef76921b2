package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// How nodes without a cluster come to one. A node asks all that it can find who they are. If one
// has a cluster, the node joins it. If none has, and there are as many as expected, the first
// of them founds one, after each other has yielded to it. A node that has yielded founds nothing
// and yields to nobody else for a while; a node that is founding yields to nobody. Two nodes
// that can reach each other therefore never both found a cluster: whichever listened later has
// asked the earlier one, and found it waiting, yielding, founding or done.

// serviceMeet answers one question of a node that may not be a member yet.
const serviceMeet = "meet"

const (
	// lookPause is between two rounds of questions, at first; it grows to a second.
	lookPause = 200 * time.Millisecond
	// lookTime is how long a name server or a connected node may take to answer.
	lookTime = 2 * time.Second
	// dialTime is how long a node may take to accept a connection and answer one question on it. That takes five
	// round trips.
	dialTime = 3 * time.Second
	// patience is how long a node that could found a cluster alone waits for addresses from which
	// nothing comes, neither an answer nor a refusal.
	patience = 3 * time.Second
	// yieldTime is how long a node stays out of the way of one that it has yielded to. That one
	// must be done in half of it.
	yieldTime = 15 * time.Second
)

// question is what a node asks another.
type question struct {
	Ask    string // who, yield, join or remove
	Name   string
	Empty  bool   `json:",omitempty"` // who joins has no log
	Target string `json:",omitempty"` // ID of whom to remove
}

// reply is what the other says.
type reply struct {
	Name     string
	Cluster  string `json:",omitempty"`
	Grown    bool   `json:",omitempty"`
	Founding bool   `json:",omitempty"` // or has yielded to another
	Expected int    `json:",omitempty"` // how many found a cluster together where it is up to this node; below 0: it founds none
	Leader   string `json:",omitempty"` // the leader's address, as far as is known; sent with the next port, as earlier releases dial it
	Refused  string `json:",omitempty"` // why not

	id      string
	address string
}

// before puts the node first that founds a cluster rather than the other: one that would lose
// something by joining, then the one with the lower ID.
func before(a, b *reply) int {
	return cmp.Or(-compareBool(a.Grown, b.Grown), cmp.Compare(a.id, b.id))
}

// rivals tells whether another node has to leave it to this one to found a cluster, now that so many have found
// each other. One that would lose something by joining is always waited for.
func (r *reply) rivals(other *reply, found int) bool {
	able := r.Grown || r.Expected >= 0 && r.Expected <= found
	return r.Founding || able && before(r, other) < 0
}

// formation is a node on its way to a cluster.
type formation struct {
	id    string
	name  string
	grown bool
	joins bool // it may not found a cluster
	log   *slog.Logger
	clock *clock
	// expect returns how many nodes found a cluster together at least, this one included.
	expect func(ctx context.Context, answered map[string]string) int
	// silent returns the names of other nodes if no name server answers for any of them.
	silent func(ctx context.Context) []string
	// addresses returns where other nodes may take connections.
	addresses func(ctx context.Context) []string
	ask       func(ctx context.Context, address string, q question) (*reply, error)
	// prepare writes all that a new cluster begins with; found makes it one.
	prepare, found func() error

	expected atomic.Int64 // what expect said last

	mu        sync.Mutex
	founding  bool
	yieldedTo string
	until     time.Time // yieldedTo counts until then

	last string               // guarded by mu: what say was told last
	said map[string]time.Time // guarded by mu: when a line went to the log
}

var (
	// ErrGrown is why a node with definitions of its own does not join a cluster.
	ErrGrown = errors.New("this node has run alone and has definitions of its own, which it would lose by joining the others; start it with an empty data directory, or without the cluster")
	errAgain = errors.New("not yet")
)

// yield answers who wants to found a cluster.
func (f *formation) yield(to string) (refused string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.founding:
		return "is founding a cluster"
	case f.yieldedTo != "" && f.yieldedTo != to && time.Now().Before(f.until):
		return "has yielded to another node"
	}
	f.yieldedTo, f.until = to, time.Now().Add(yieldTime)
	return ""
}

// busy reports whether this node is founding a cluster or stays out of another's way.
func (f *formation) busy() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.founding || f.yieldedTo != "" && time.Now().Before(f.until)
}

// begin reports whether this node may try to found a cluster, and has it yield to nobody.
func (f *formation) begin() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.founding = f.yieldedTo == "" || !time.Now().Before(f.until)
	return f.founding
}

// giveUp lets others found one.
func (f *formation) giveUp() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.founding = false
}

// run returns the ID of a cluster that this node has joined, or "" after it has founded one.
func (f *formation) run(ctx context.Context) (cluster string, err error) {
	began := time.Now()
	for {
		cluster, err := f.round(ctx, time.Since(began))
		if !errors.Is(err, errAgain) {
			return cluster, err
		}
		select {
		case <-time.After(min(lookPause+time.Since(began)/20, time.Second)):
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// round asks everybody once, and does what follows.
func (f *formation) round(ctx context.Context, waited time.Duration) (cluster string, err error) {
	unanswered := f.silent(ctx) // as of now: nobody is asked who is found later
	others, missing, answered := f.survey(ctx)
	for _, other := range others {
		if other.Cluster == "" {
			continue
		}
		if f.grown {
			return "", fmt.Errorf("%w (%s is in a cluster)", ErrGrown, other.Name)
		}
		if err := f.join(ctx, other, true); err != nil {
			f.say("waits to be taken into the cluster", "by", other.Name, "because", err)
			return "", errAgain
		}
		return other.Cluster, nil
	}
	self := &reply{id: f.id, Grown: f.grown}
	expected := f.expect(ctx, answered)
	f.expected.Store(int64(expected))
	switch {
	case f.joins:
		f.say("waits for a member of its cluster, because its own log was damaged; where no other is left, run 'rabbitmqctl force_boot' and start this node again: it goes on with what can be read of the log")
	case len(others) == 0 && len(unanswered) > 0: // there may be a cluster that it has to join
		f.say("waits for a name server, because none answers for the nodes that it is to join", "names", unanswered)
	case expected < 0:
		f.say("waits for a cluster that it can join", "missing", whyMissing(missing))
	case len(others)+1 < expected:
		f.say("waits for other nodes before a cluster forms", "found", len(others)+1, "expected", expected, "missing", cmp.Or(whyMissing(missing), "no other address is known"))
	case waited < patience && slices.ContainsFunc(slices.Collect(maps.Values(missing)), isSilence):
	case slices.ContainsFunc(others, func(o *reply) bool { return o.rivals(self, len(others)+1) }):
		f.say("waits for another node to found the cluster")
	case f.begin():
		if err := f.try(ctx, others); err == nil {
			f.log.Info("this node has founded a cluster", "nodes", len(others)+1)
			return "", nil
		} else if !errors.Is(err, errAgain) {
			return "", fmt.Errorf("a cluster cannot be founded: %w", err)
		}
		f.giveUp()
	}
	return "", errAgain
}

// look asks all who they are. missing says why others did not tell, by address.
func (f *formation) look(ctx context.Context) (others []*reply, missing map[string]error) {
	others, missing, _ = f.survey(ctx)
	return others, missing
}

// survey is look, and also returns the ID that answered at each address, this node's own included. The leader
// comes first in others: the address that it was reached at is surer than what others say of it.
func (f *formation) survey(ctx context.Context) (others []*reply, missing map[string]error, answered map[string]string) {
	missing, answered = map[string]error{}, map[string]string{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, address := range f.addresses(ctx) {
		asking.Go(func() {
			r, err := f.askOne(ctx, address, question{Ask: "who"})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				missing[address] = err
				return
			}
			answered[address] = r.id
			if r.id != f.id && !slices.ContainsFunc(others, func(o *reply) bool { return o.id == r.id }) {
				others = append(others, r)
			}
		})
	}
	asking.Wait()
	slices.SortFunc(others, func(a, b *reply) int {
		return cmp.Or(-compareBool(a.Leader == a.address, b.Leader == b.address), cmp.Compare(a.id, b.id))
	})
	return others, missing, answered
}

// isSilence tells whether neither an answer nor a refusal came.
func isSilence(err error) bool {
	late := interface{ Timeout() bool }(nil)
	return errors.As(err, &late) && late.Timeout()
}

// whyMissing says for an operator why nodes were not found.
func whyMissing(missing map[string]error) string {
	var all []string
	for _, address := range slices.Sorted(maps.Keys(missing)) {
		why := missing[address].Error()
		switch err := missing[address]; {
		case isSilence(err):
			why = "does not answer"
		case errors.Is(err, syscall.ECONNREFUSED):
			why = "refuses connections: no node runs there"
		case hungUp(err):
			why = "hangs up: its cluster-secret is another one, or it is no amqpd"
		}
		all = append(all, address+" "+why)
	}
	return strings.Join(all, "; ")
}

func (f *formation) askOne(ctx context.Context, address string, q question) (*reply, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	q.Name = f.name
	return f.ask(ctx, address, q)
}

// join has the leader that member knows of take this node in. empty says that it has no log.
func (f *formation) join(ctx context.Context, member *reply, empty bool) error {
	if member.Leader == "" {
		return errors.New("nobody leads the cluster")
	}
	ctx, cancel := context.WithTimeout(ctx, 2*raftTimeout)
	defer cancel()
	r, err := f.ask(ctx, member.Leader, question{Ask: "join", Name: f.name, Empty: empty})
	if err == nil && r.Refused != "" {
		err = errors.New(r.Refused)
	}
	return err
}

// try founds a cluster if the others yield.
func (f *formation) try(ctx context.Context, others []*reply) error {
	if err := f.prepare(); err != nil {
		return err
	}
	began := f.clock.now()
	for _, other := range others {
		r, err := f.askOne(ctx, other.address, question{Ask: "yield"})
		if err != nil || r.Refused != "" || r.Cluster != "" {
			return errAgain
		}
	}
	if f.clock.now()-began > yieldTime/2 { // this process stood still, and they may have gone on
		return errAgain
	}
	return f.found()
}

// sayPause is between two equal lines of say.
const sayPause = 10 * time.Minute

// say logs what the node waits for, each thing once in a while.
func (f *formation) say(what string, args ...any) {
	text := what
	if len(args) > 0 {
		text += " (" + strings.TrimSpace(fmt.Sprintln(args...)) + ")"
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = text
	now := time.Now()
	maps.DeleteFunc(f.said, func(_ string, at time.Time) bool { return now.Sub(at) >= sayPause })
	if f.said[text].IsZero() {
		f.said[text] = now
		f.log.Info("this node "+what, args...)
	}
}

// waits tells what say was told last.
func (f *formation) waits() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return cmp.Or(f.last, "waits for a majority of its cluster")
}

// askOver asks a question over a connection that has just been made, and closes it.
func askOver(ctx context.Context, conn net.Conn, q question) (*reply, error) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	r := &reply{}
	err := json.NewEncoder(conn).Encode(q)
	if err == nil {
		err = json.NewDecoder(conn).Decode(r)
	}
	return r, err
}
