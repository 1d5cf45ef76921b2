package costs

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"amqpd/test/internal/figure"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

// The aims that doc.go explains.
const (
	timesRabbitMQ   = 2
	shareOfRelative = 0.5
	mostGrowth      = 3
)

// A workload prepares a site, and returns the CPU time of one operation in microseconds.
type workload func(s *site) float64

// A row is a workload and what it is compared with.
type row struct {
	name     string
	nodes    []int // the sizes of the clusters on which the row runs
	size     int   // the small input. If it is 0, the row has no input that could grow
	work     workload
	rabbitMQ bool // RabbitMQ can run the workload too
	relative relative
}

// A relative is the nearest plain workload of a feature that RabbitMQ lacks.
type relative struct {
	name string
	work workload
}

func TestFigures(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		t.Skip("a measurement: make long NAME=costs")
	}
	for _, count := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes=", count), func(t *testing.T) {
			// RabbitMQ takes long to start, so all rows share one, and it starts only when a chosen row needs it.
			rabbitMQ := sync.OnceValue(func() []member { return startRabbitMQ(t, count) })
			for _, r := range rows {
				if slices.Contains(r.nodes, count) {
					t.Run(r.name, func(t *testing.T) { r.measure(t, count, rabbitMQ) })
				}
			}
		})
	}
}

// measure prints the row's cost and its ratios. The sides take turns, because the speed of a virtual machine drifts.
func (r row) measure(t *testing.T, count int, rabbitMQ func() []member) {
	var small, large, plain, theirs []float64
	for range node.Setting(t, "COSTS_ROUNDS", 3) {
		small = append(small, onAmqpd(t, count, r.size, r.work))
		if r.size > 0 {
			large = append(large, onAmqpd(t, count, 10*r.size, r.work))
		}
		if r.relative.work != nil {
			plain = append(plain, onAmqpd(t, count, r.size, r.relative.work))
		}
		if r.rabbitMQ && rabbitMQ() != nil {
			theirs = append(theirs, onMembers(t, rabbitMQ(), r.size, r.work))
		}
	}
	cost := figure.Median(small)
	name := fmt.Sprintf("%s (nodes=%d)", r.name, count)
	figure.Note(t, name, cost, "µs")
	if theirs != nil {
		figure.AtLeast(t, "    times less than RabbitMQ", figure.Median(theirs)/cost, timesRabbitMQ, "times")
	}
	if plain != nil {
		figure.AtLeast(t, "    efficiency beside "+r.relative.name, figure.Median(plain)/cost, shareOfRelative, "times")
	}
	if large != nil {
		growth := fmt.Sprintf("    growth from %d to %d", r.size, 10*r.size)
		figure.AtMost(t, growth, figure.Median(large)/cost, mostGrowth, "times")
	}
}
