package differential

import (
	"os"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/mixed"
	"amqpd/test/node"
)

var binary *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &binary)) }

const generation4 = "--rabbitmq-generation=4"

func single(t *testing.T, b *node.Binary, flags ...string) []*node.Node {
	return []*node.Node{b.Start(t, flags...)}
}

func TestThreeNodes(t *testing.T) {
	t.Parallel()
	compare(t, single(t, binary, generation4), binary.StartCluster(t, 3, generation4).Nodes, inCluster, 16)
}

func TestLastRelease(t *testing.T) {
	t.Parallel()
	compare(t, single(t, mixed.Release(t), generation4), single(t, binary, generation4), fromLastRelease, 24)
}

func TestRabbitMQ(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		t.Skip("a long run: make long NAME=differential")
	}
	compare(t, []*node.Node{node.StartRabbitMQ(t, "")}, single(t, binary, generation4), fromRabbitMQ, 1000)
}

// Generations 3 and 4 differ in the headers of a first basic.get from a quorum queue, which takes three steps to show.
func TestADifferenceIsFoundAndShrunk(t *testing.T) {
	t.Parallel()
	c := &comparison{t: t, brokers: [2][]*node.Node{single(t, binary), single(t, binary, generation4)}}
	for seed := uint64(1); seed < 100; seed += 2 {
		r := c.play(quick, newProgram(seed, nil))[0]
		if !strings.Contains(r.difference, `"x-delivery-count":0`) {
			continue
		}
		shrunk := c.shrink(r, time.Hour)
		if shrunk.played > r.played/2 {
			t.Errorf("%d steps have only shrunk to:\n%s", r.played, shrunk)
		}
		return
	}
	t.Error("no program shows the difference")
}
