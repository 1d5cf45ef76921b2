package differential

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Budgets of a queue's step, in entries.
const (
	tinyBudget = 4
	hugeBudget = 1 << 20
)

// withBudgets builds amqpd with the file in testdata, and returns a function that gives it a budget.
func withBudgets(t *testing.T) func(entries int) *node.Binary {
	dir := t.TempDir()
	overlay, built := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "amqpd")
	must.OK(t, os.WriteFile(overlay, []byte(`{"Replace": {"../../../cmd/amqpd/test_budget.go": "testdata/budget.go"}}`), 0o600))
	out, err := exec.Command("go", "build", "-overlay", overlay, "-o", built, "amqpd/cmd/amqpd").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return func(entries int) *node.Binary {
		t.Setenv("DIFFER_BUDGET", fmt.Sprint(entries))
		return node.At(built)
	}
}

func backlogPrograms(t *testing.T, shape backlogShape, count uint64) (programs []*backlogProgram) {
	for i := range count {
		programs = append(programs, newBacklogProgram(testseed.Value()+i, shape))
	}
	return programs
}

const backlogSample = 30 // programs

func smallBacklogs(t *testing.T, restarts bool) []*backlogProgram {
	return backlogPrograms(t, backlogShape{restarts: restarts}, node.Setting(t, "DIFFER_PROGRAMS", backlogSample))
}

// largeBacklogs are few, because each takes RabbitMQ as long as about twenty small ones.
func largeBacklogs(t *testing.T) []*backlogProgram {
	n := node.Setting(t, "DIFFER_PROGRAMS", backlogSample)
	return backlogPrograms(t, backlogShape{large: true, restarts: true}, max(min(n, 6), n/50))
}

func TestBacklogsAboveTheBudgets(t *testing.T) {
	t.Parallel()
	playEach(t, single(t, binary, generation4), largeBacklogs(t))
}

func TestBacklogsWithOtherBudgets(t *testing.T) {
	withBudget := withBudgets(t)
	t.Run("huge", func(t *testing.T) {
		playEach(t, single(t, withBudget(hugeBudget), generation4), smallBacklogs(t, true))
	})
	t.Run("tiny", func(t *testing.T) {
		playEach(t, single(t, withBudget(tinyBudget), generation4), smallBacklogs(t, true))
	})
	t.Run("cluster", func(t *testing.T) {
		playEach(t, withBudget(tinyBudget).StartCluster(t, 3, generation4).Nodes, smallBacklogs(t, false))
	})
}

// The answers that the programs expect are those of RabbitMQ. It takes seconds to restart, so programs share a restart.
func TestRabbitMQBacklogs(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		t.Skip("a long run: make long NAME=differential-backlogs")
	}
	nodes := []*node.Node{node.StartRabbitMQ(t, "")}
	for batch := range slices.Chunk(slices.Concat(smallBacklogs(t, true), largeBacklogs(t)), 4*batchSize) {
		waiting := make([]*backlogClient, len(batch))
		var group errgroup.Group
		group.SetLimit(parallel)
		for i, p := range batch {
			c := &backlogClient{nodes: nodes, rabbitMQ: true, vhost: fmt.Sprint("v", i)}
			group.Go(func() error {
				if p.advance(t, c) {
					waiting[i] = c
				}
				return nil
			})
		}
		group.Wait()
		restart(nodes)
		for i, c := range waiting {
			if c != nil {
				batch[i].advance(t, c)
			}
		}
	}
}

// playEach plays one program after the other, so that nothing delays a restart.
func playEach(t *testing.T, nodes []*node.Node, programs []*backlogProgram) {
	for i, p := range programs {
		c := &backlogClient{nodes: nodes, vhost: fmt.Sprint("v", i)}
		for p.advance(t, c) {
			restart(nodes)
		}
	}
}

// advance plays up to a restart, a wrong answer or the end. It reports whether a restart is next.
// A wrong answer is not replayed: a slower client would hide it.
func (p *backlogProgram) advance(t *testing.T, c *backlogClient) bool {
	if c.played == 0 {
		addVhost(c.nodes[0], c.vhost)
	}
	must.OK(t, c.connect())
	defer c.disconnect()
	for _, s := range p.steps[c.played:] {
		c.played++
		if s.play == nil {
			return true
		}
		if have := c.play(s); have != s.want {
			t.Errorf("TEST_SEED=%d DIFFER_PROGRAMS=1 expects:\n%sbut the last answer is %.300s", p.seed, p.listing(c.played), have)
			break
		}
	}
	c.nodes[0].Ask("DELETE", "/api/vhosts/"+c.vhost, "")
	return false
}

// listing returns the first n steps with their right answers.
func (p *backlogProgram) listing(n int) string {
	var b strings.Builder
	for _, s := range p.steps[:n] {
		fmt.Fprintf(&b, "\t%s: %s\n", s.text, s.want)
	}
	return b.String()
}
