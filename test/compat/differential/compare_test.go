package differential

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/node"
)

const (
	batchSize = 100 // programs that share a restart
	parallel  = 6
)

// pace is how long the brokers get after a step. Neither tells when it has finished with one.
type pace struct {
	quiet   time.Duration // between two looks that must be equal
	timeout time.Duration // for the brokers to agree
}

var (
	quick    = pace{time.Millisecond, time.Second}
	thorough = pace{100 * time.Millisecond, 5 * time.Second}
)

// comparison is a reference and the broker under test. Each has one node or several.
type comparison struct {
	t       *testing.T
	brokers [2][]*node.Node
	vhosts  int // used so far
}

// run is a program that is being played on both brokers.
type run struct {
	*program
	sessions   [2]*session
	played     int    // steps
	difference string // after the last of them
}

// advance plays up to a restart, a difference or the end. It reports whether a restart is next.
func (r *run) advance(p pace) bool {
	for _, s := range r.sessions {
		s.connect()
		defer s.disconnect()
	}
	r.difference = r.agree(p)
	for r.difference == "" && r.played < len(r.steps) {
		next := r.steps[r.played]
		r.played++
		for _, s := range r.sessions {
			clear(s.seen)
			if next.play == nil {
				s.restarted = true
				continue
			}
			next.play(s)
		}
		if next.play == nil {
			return true
		}
		r.difference = r.agree(p)
	}
	return false
}

// agree waits until both brokers show the same twice in a row. It returns what differs if they do not.
func (r *run) agree(p pace) string {
	var last view
	for waited := time.Duration(0); ; {
		want, have := r.sessions[0].look(), r.sessions[1].look()
		pause := p.quiet
		switch {
		case cmp.Or(r.sessions[0].err, r.sessions[1].err) != nil:
			return fmt.Sprintf("error of the reference: %v\nerror here: %v", r.sessions[0].err, r.sessions[1].err)
		case maps.Equal(want, have) && last != nil && maps.Equal(want, last):
			return ""
		case maps.Equal(want, have):
			last = want
		case waited > p.timeout:
			return describe(want, have)
		default:
			last = nil
			pause += waited / 2
		}
		time.Sleep(pause)
		waited += pause
	}
}

func describe(want, have view) string {
	both := maps.Clone(want)
	maps.Copy(both, have)
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if want[key] != have[key] {
			fmt.Fprintf(&b, "%s\n\treference: %s\n\there: %s\n", key, want[key], have[key])
		}
	}
	return b.String()
}

// play plays programs side by side.
func (c *comparison) play(p pace, programs ...*program) []*run {
	runs := make([]*run, len(programs))
	for i, program := range programs {
		c.vhosts++
		runs[i] = &run{program: program}
		for side, nodes := range c.brokers {
			runs[i].sessions[side] = openSession(program, nodes, fmt.Sprint("v", c.vhosts))
			runs[i].sessions[side].reference = side == 0
		}
	}
	for waiting := c.advance(p, runs); len(waiting) > 0; waiting = c.advance(p, waiting) {
		for _, nodes := range c.brokers {
			restart(nodes)
		}
	}
	return runs
}

// advance returns the runs that wait for a restart, and cleans up after the others.
func (c *comparison) advance(p pace, runs []*run) (waiting []*run) {
	waits := make([]bool, len(runs))
	var group errgroup.Group
	group.SetLimit(parallel)
	for i, r := range runs {
		group.Go(func() error {
			waits[i] = r.advance(p)
			if !waits[i] {
				r.sessions[0].close()
				r.sessions[1].close()
			}
			return nil
		})
	}
	group.Wait()
	for i, r := range runs {
		if waits[i] {
			waiting = append(waiting, r)
		}
	}
	return waiting
}

// restart restarts one node after the other, and waits until all queues run again.
func restart(nodes []*node.Node) {
	for _, n := range nodes {
		n.Stop()
		n.Restart()
		if len(nodes) > 1 {
			for _, other := range nodes {
				other.Shows("/api/queues?columns=state", `^\[(\{"state":"(running|idle)"\},?)*\]`)
				other.Shows("/api/health/checks/node-is-quorum-critical", `"ok"`)
			}
		}
	}
}

// shrink leaves out ever smaller parts of a failed run, as long as its last step still shows the difference.
func (c *comparison) shrink(r *run, limit time.Duration) *run {
	deadline := time.Now().Add(limit)
	for size := r.played / 2; size > 0; size /= 2 {
		for end := r.played - 1; end > 0 && time.Now().Before(deadline); end -= size {
			steps := slices.Concat(r.steps[:max(end-size, 0)], r.steps[end:r.played])
			shorter := c.play(pace{quick.quiet, quick.timeout / 40}, r.with(steps))[0]
			if shorter.difference == r.difference && shorter.played == len(steps) {
				r = shorter
			}
		}
	}
	return r
}

// differing returns the runs of programs that differ, also when they are replayed slowly, and the number of races.
func (c *comparison) differing(programs []*program) (differing []*run, races int) {
	var first []*run
	var again []*program
	for _, r := range c.play(quick, programs...) {
		if r.difference != "" {
			first, again = append(first, r), append(again, r.program)
		}
	}
	for i, r := range c.play(thorough, again...) {
		if r.difference != "" {
			differing = append(differing, r)
			continue
		}
		races++
		c.t.Logf("seed %d differed only once, after %q:\n%s", r.seed, r.steps[max(first[i].played-1, 0)].text, first[i].difference)
	}
	return differing, races
}

// compare fails the test for each program on which two brokers differ in a way that is not known.
func compare(t *testing.T, reference, tested []*node.Node, known []*knownDifference, count uint64) {
	c := &comparison{t: t, brokers: [2][]*node.Node{reference, tested}}
	var programs []*program
	for i := range node.Setting(t, "DIFFER_PROGRAMS", count) {
		programs = append(programs, newProgram(testseed.Value()+i, known))
	}
	shrinkFor := time.Duration(node.Setting(t, "DIFFER_SHRINK_SECONDS", 30)) * time.Second
	failed, raced := 0, 0
	for batch := range slices.Chunk(programs, batchSize) {
		differing, races := c.differing(batch)
		failed, raced = failed+len(differing), raced+races
		for _, r := range differing {
			r = c.shrink(r, shrinkFor)
			t.Errorf("TEST_SEED=%d DIFFER_PROGRAMS=1 differs:\n%s%s", r.seed, r.with(r.steps[:r.played]), r.difference)
		}
	}
	t.Logf("%d programs, of which %d differ and %d had a race", len(programs), failed, raced)
	if raced > 8+len(programs)/20 {
		t.Error("too many races")
	}
}
