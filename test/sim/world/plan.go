package world

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/test/sim/audit"
)

// Options are the flags that the command in test/sim passes on.
type Options struct {
	Seed                                uint64
	steps, flows, faults, nodes, follow string
	narrow, log, stacks                 bool
}

// Register defines the flags.
func (o *Options) Register(flags *flag.FlagSet) {
	flags.Uint64Var(&o.Seed, "seed", 1, "")
	flags.StringVar(&o.steps, "steps", "", "")
	flags.StringVar(&o.flows, "flows", "", "")
	flags.StringVar(&o.faults, "faults", "", "")
	flags.StringVar(&o.nodes, "nodes", "", "")
	flags.StringVar(&o.follow, "follow", "", "")
	flags.BoolVar(&o.narrow, "narrow", false, "")
	flags.BoolVar(&o.log, "log", false, "")
	flags.BoolVar(&o.stacks, "stacks", false, "")
}

// Plan is what a seed decides before its run. It has a generator of its own, so leaving out a step or a flow changes
// no other.
type Plan struct {
	MaxLag, BatchBytes int
	RaftEntries        int64
	Tight              bool // the stores keep little in memory
	Held               bool // the nodes begin with a held upgrade

	nodes                 int
	zones, pausesMinority bool
	generation            string
	segmentSize, bodySize int
	diskSize              int64 // 0 means no limit
	flows                 []*flow
	rounds                []*round
}

// round is a set of overlapping faults. It begins with a healthy cluster, and ends when that has recovered.
type round struct {
	theme        *theme
	steps        []*step
	began, ended time.Duration // 0 until it has
}

// has reports whether the round has a fault with one of the traits.
func (r *round) has(t traits) bool {
	return slices.ContainsFunc(r.steps, func(s *step) bool { return s.fault.traits&t != 0 })
}

// strikes is has for the faults of one node.
func (r *round) strikes(n *node, t traits) bool {
	return slices.ContainsFunc(r.steps, func(s *step) bool { return s.target == n.index && s.fault.traits&t != 0 })
}

func (r *round) loss() audit.Loss {
	switch {
	case r.has(rewinds):
		return audit.HiddenLoss
	case r.has(losesDisk):
		return audit.KnownLoss
	}
	return audit.NoLoss
}

// step is one fault of a round.
type step struct {
	number      int
	fault       *fault
	target      int           // the index of a node
	delay, span time.Duration // before it begins, counted from the previous step; until its repair
	random      *rand.Rand    // for the fault's own choices
}

// theme is a way to compose a round.
type theme struct {
	name   string
	weight int
	draws  []draw
	lasts  bool // the fault stays until the invariants for lasting faults hold
}

// draw selects from least to most faults with a trait.
type draw struct {
	trait       traits
	least, most int
}

// No theme loses more than one disk, which is what two replicas in sync can bear.
var themes = []theme{
	{name: "burst", weight: 10, draws: []draw{{passing | planned, 3, 16}}},
	{name: "single", weight: 1, draws: []draw{{passing, 1, 1}}},
	{name: "lasting", weight: 3, draws: []draw{{lasting, 1, 1}}, lasts: true},
	{name: "maintenance", weight: 2, draws: []draw{{harmless, 0, 3}, {planned | procedure, 1, 1}}},
	{name: "handover", weight: 1, draws: []draw{{handsOver, 1, 1}}},
	{name: "disk loss", weight: 2, draws: []draw{{passing | planned, 0, 4}, {losesDisk, 1, 1}}},
	{name: "disaster", weight: 1, draws: []draw{{stopsAll, 1, 1}, {losesDisk, 1, 1}}},
	{name: "outage", weight: 1, draws: []draw{{stopsMost, 1, 1}}},
	{name: "mistake", weight: 1, draws: []draw{{mistaken, 1, 1}}},
}

// recoveryTheme is that of the last round of some clusters.
var recoveryTheme = theme{name: "recovery", draws: []draw{{forcesBoot, 1, 1}}}

// aloneTheme is that of all rounds of a single node.
var aloneTheme = theme{name: "burst", draws: []draw{{local, 1, 4}}}

const (
	aloneEvery                = 5     // one of so many seeds has a single node
	clusterFlows, aloneFlows  = 5, 28 // beside the first of the table, which every seed has
	narrowFlows, narrowFaults = 2, 3
	roundsPerSeed             = 10
	maxNodes                  = 5
)

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// randomSpan is between 10 ms and 20 s, evenly on a logarithmic scale.
func randomSpan(r *rand.Rand) time.Duration {
	least := 10 * time.Millisecond << r.IntN(11)
	return least + time.Duration(r.Int64N(int64(least)))
}

// NewPlan returns the plan of a seed. Each seed uses only some of the flows and faults: a few kinds that meet again
// and again reach rarer states than all kinds together.
func NewPlan(o Options) (*Plan, error) {
	if o.narrow && o.Seed%2 == 1 {
		o = o.narrowed()
	}
	r := rand.New(rand.NewPCG(o.Seed, 0))
	p := &Plan{
		MaxLag: oneOf(r, 8, 64, 4096), BatchBytes: oneOf(r, 128, 1<<10, 16<<10, 1<<20), RaftEntries: oneOf[int64](r, 8, 8, 32, 4096),
		nodes: oneOf(r, 2, 3, 3, maxNodes), zones: r.IntN(4) == 0, segmentSize: oneOf(r, 64<<10, 256<<10), bodySize: oneOf(r, 40, 40, 600),
	}
	p.generation = [...]string{"4.3", "3", "3", "3"}[o.Seed%4]
	p.Tight = r.IntN(3) > 0
	p.pausesMinority = r.IntN(3) == 0
	named, err := choose(r, flows, 0, o.flows)
	if err != nil {
		return nil, err
	}
	kinds, err := choose(r, faults, 4+r.IntN(16), o.faults)
	if err != nil {
		return nil, err
	}
	var weighted []*theme
	for i := range themes {
		weighted = append(weighted, slices.Repeat([]*theme{&themes[i]}, themes[i].weight)...)
	}
	if err := p.chooseNodes(o, named, kinds); err != nil {
		return nil, err
	}
	if p.alone() {
		weighted = []*theme{&aloneTheme}
	}
	if p.alone() && o.faults == "" {
		crashes, _ := choose(r, faults, 0, "kill,stop,power,power-at-step")
		kinds = append(kinds, crashes...)
	}
	if named == nil {
		named = deal(o.Seed, p.alone())
	}
	for _, f := range named {
		p.flows = append(p.flows, f.vary(o.Seed, p.nodes))
		p.diskSize = max(p.diskSize, f.diskSize)
	}
	p.Held = o.Seed%heldEvery == 0
	count := 0
	recovers := !p.alone() && anyHas(kinds, forcesBoot)
	for i := range roundsPerSeed {
		next := &round{theme: oneOf(r, weighted...)}
		if recovers && i == roundsPerSeed-1 {
			next.theme = &recoveryTheme
		}
		for _, f := range next.theme.compose(r, kinds, o.faults != "", p.nodes) {
			count++
			s := &step{count, f, r.IntN(p.nodes), randomSpan(r) / 6, randomSpan(r), rand.New(rand.NewPCG(o.Seed, uint64(count)))}
			if p.alone() { // nothing happens while it is down
				s.span /= 4
			}
			if o.steps == "" || slices.Contains(strings.Split(o.steps, ","), strconv.Itoa(count)) {
				next.steps = append(next.steps, s)
			}
		}
		if len(next.steps) > 0 {
			p.rounds = append(p.rounds, next)
		}
	}
	return p, nil
}

// narrowed names two flows and three kinds of faults, unless the flags have named some. So few kinds of faults, with
// hardly any other traffic, reach interleavings that the ordinary seeds rarely do.
func (o Options) narrowed() Options {
	r := rand.New(rand.NewPCG(o.Seed, math.MaxUint64))
	alone := o.nodes == "1" || (o.nodes == "" && o.Seed%aloneEvery == 0)
	someFlows := drawNames(r, flows, narrowFlows, func(f *flow) bool { return !alone || !f.clustered })
	fits := func(f *fault) bool { return !alone || f.traits&local != 0 }
	// Most rounds are bursts, which need a fault of this trait.
	someFaults := drawNames(r, faults, narrowFaults-1, func(f *fault) bool { return fits(f) && f.traits&passing != 0 })
	someFaults = append(someFaults, drawNames(r, faults, 1, fits)...)
	o.flows = cmp.Or(o.flows, strings.Join(someFlows, ","))
	o.faults = cmp.Or(o.faults, strings.Join(someFaults, ","))
	return o
}

// drawNames returns the names of n random rows among those that fit.
func drawNames[T fmt.Stringer](r *rand.Rand, table []T, n int, fits func(*T) bool) (names []string) {
	for _, i := range r.Perm(len(table)) {
		if len(names) < n && fits(&table[i]) {
			names = append(names, table[i].String())
		}
	}
	return names
}

// chooseNodes corrects the number of nodes for the seed, the flags, and the flows and faults that those name.
func (p *Plan) chooseNodes(o Options, named []*flow, kinds []*fault) error {
	if o.faults == "" {
		kinds = nil
	}
	needsCluster := slices.ContainsFunc(named, func(f *flow) bool { return f.clustered }) ||
		slices.ContainsFunc(kinds, func(f *fault) bool { return f.traits&local == 0 })
	switch {
	case slices.Contains([]string{"2", "3", "5"}, o.nodes), o.nodes == "1" && !needsCluster:
		p.nodes, _ = strconv.Atoi(o.nodes)
	case o.nodes != "":
		return fmt.Errorf("these flows and faults cannot run with -nodes %s", o.nodes)
	case o.Seed%aloneEvery == 0 && !needsCluster:
		p.nodes = 1
	case anyHas(kinds, needsThree):
		p.nodes = max(p.nodes, 3)
	}
	return nil
}

func anyHas(kinds []*fault, t traits) bool {
	return slices.ContainsFunc(kinds, func(f *fault) bool { return f.traits&t != 0 })
}

// alone reports whether the run has a single node, which is no cluster.
func (p *Plan) alone() bool { return p.nodes == 1 }

// deal returns the flows of a seed. Consecutive seeds take them from one shuffled deck, so a short search has them all.
func deal(seed uint64, alone bool) []*flow {
	turn, size := seed-seed/aloneEvery, uint64(clusterFlows)
	if alone {
		turn, size = seed/aloneEvery, aloneFlows
	}
	var deck []*flow
	for i := 1; i < len(flows); i++ {
		if !alone || !flows[i].clustered {
			deck = append(deck, &flows[i])
		}
	}
	hands := (uint64(len(deck)) + size - 1) / size
	rand.New(rand.NewPCG(turn/hands, size)).Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
	return append([]*flow{&flows[0]}, slices.Repeat(deck, 2)[turn%hands*size:][:size]...)
}

// compose selects the faults of a round among kinds. If none fits a draw, any fault may, unless only is set.
func (t *theme) compose(r *rand.Rand, kinds []*fault, only bool, nodes int) (list []*fault) {
	for _, d := range t.draws {
		var preferred, all []*fault
		for i := range faults {
			f := &faults[i]
			if f.traits&d.trait == 0 || (f.traits&needsThree != 0 && nodes < 3) || (f.traits&forcesBoot != 0 && t != &recoveryTheme) {
				continue
			}
			all = append(all, f)
			if slices.Contains(kinds, f) {
				preferred = append(preferred, f)
			}
		}
		if len(preferred) == 0 && !only {
			preferred = all
		}
		for n := d.least + r.IntN(d.most-d.least+1); n > 0 && len(preferred) > 0; n-- {
			list = append(list, oneOf(r, preferred...))
		}
	}
	return list
}

// choose returns n random rows of a table, or those of a list of names.
func choose[T fmt.Stringer](r *rand.Rand, table []T, n int, names string) (rows []*T, err error) {
	random := r.Perm(len(table))[:n] // in any case, so that the rest of the plan stays the same
	if names == "" {
		for _, i := range random {
			rows = append(rows, &table[i])
		}
		return rows, nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(table, func(row T) bool { return row.String() == name })
		if i < 0 {
			return nil, fmt.Errorf("%q is not among %v", name, table)
		}
		rows = append(rows, &table[i])
	}
	return rows, nil
}
