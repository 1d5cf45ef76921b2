package differential

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Only queue a has dead letters, and nothing else is routed to their queue. Otherwise one step could send two messages
// to a queue on different paths, in no defined order.
const deadLetters = "dead"

var (
	queues    = []string{"a", "b", deadLetters}
	exchanges = []string{"direct", "topic", "fanout", "headers"} // each is named after its type
)

// A step must work after any subset of the steps before it, so that a program can shrink.
type step struct {
	text string
	play func(*session) // nil for the restart of the brokers
}

type program struct {
	seed   uint64
	steps  []step
	known  []*knownDifference
	quorum map[string]bool // by queue
}

func (p *program) avoids(d *knownDifference) bool { return slices.Contains(p.known, d) }

func (p *program) with(steps []step) *program {
	other := *p
	other.steps = steps
	return &other
}

func (p *program) String() string {
	var b strings.Builder
	for _, s := range p.steps {
		fmt.Fprintln(&b, "\t"+s.text)
	}
	return b.String()
}

// generator draws a program.
type generator struct {
	*program
	*rand.Rand
	limited      map[string]bool // the queues that may have a length limit
	unlimited    map[string]bool // those that may have no delivery limit, by the steps so far
	singleActive map[string]bool // those that may have a single active consumer, likewise
	transactions bool
	restarts     bool
	byteLimits   bool
	unbinds      []step // one for each binding so far
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func (g *generator) queue() string { return pick(g, "a", "a", "a", "b", deadLetters) }

func (g *generator) worker() int { return pick(g, worker1, worker1, worker2) }

// hidesCommitOrder reports whether nothing may depend on the order of a commit's publishes and settlements.
func (g *generator) hidesCommitOrder() bool { return g.transactions && g.avoids(commitPublishesFirst) }

// maybe sets a key in some cases.
func (g *generator) maybe(percent int, o object, key string, values ...any) {
	if g.chance(percent) {
		o[key] = pick(g, values...)
	}
}

func (g *generator) add(steps ...step) { g.steps = append(g.steps, steps...) }

// by returns a step of one client.
func by(who int, text string, play func(*client)) step {
	return step{clientNames[who] + ": " + text, func(s *session) { play(s.clients[who]) }}
}

// draw adds n random operations, and returns all messages to their queues.
func (g *generator) draw(n int) {
	var weighted []func(*generator) step
	for _, o := range operations {
		for range o.weight {
			weighted = append(weighted, o.draw)
		}
	}
	for range n {
		g.add(pick(g, weighted...)(g))
	}
	g.add(closeChannel(worker1), closeChannel(worker2))
}

func newProgram(seed uint64, known []*knownDifference) *program {
	g := &generator{
		program: &program{seed: seed, known: known, quorum: map[string]bool{}},
		Rand:    rand.New(rand.NewPCG(seed, 0)),
		limited: map[string]bool{}, unlimited: map[string]bool{}, singleActive: map[string]bool{},
	}
	g.transactions, g.restarts, g.byteLimits = g.chance(35), seed%2 == 0, seed%3 == 0
	for _, q := range queues {
		g.quorum[q], g.limited[q] = g.chance(50), g.chance(35) && !g.hidesCommitOrder()
		g.add(g.declareQueue(q))
	}
	for _, x := range exchanges {
		g.add(g.declareExchange(x), g.bindTo(x))
	}
	g.draw(45)
	if g.restarts {
		g.add(step{text: "restart"})
		g.draw(10)
	}
	for _, q := range queues {
		g.add(drain(q))
	}
	return g.program
}
