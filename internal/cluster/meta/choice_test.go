package meta

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

// largeCluster keeps placements as lists, because a State cannot hold more than MaxNodes.
type largeCluster struct {
	roster
	queues [][]uint8 // the replicas of each, beginning with the leader
}

func (c *largeCluster) setZones(sizes []int) {
	rest := c.roster
	for zone, size := range sizes {
		for _, m := range rest[:size] {
			m.node.Zone = strconv.Itoa(zone)
		}
		rest = rest[size:]
	}
}

func (c *largeCluster) except(replicas []uint8) []uint8 {
	others := make([]uint8, 0, len(c.roster))
	for _, m := range c.roster {
		if !slices.Contains(replicas, m.node.Number) {
			others = append(others, m.node.Number)
		}
	}
	return others
}

// declare is txn.place.
func (c *largeCluster) declare(leader uint8, count int) {
	var replicas []uint8
	for range count {
		n := c.nextReplica(&Placement{Leader: leader}, count, replicas, c.except(replicas))
		c.roster[n-1].replicas++
		replicas = append(replicas, n)
	}
	c.queues = append(c.queues, replicas)
}

// spreadOnce is txn.spreadOnce.
func (c *largeCluster) spreadOnce() (moved bool) {
	for _, replicas := range c.queues {
		if m := c.bestMove(replicas[0], replicas, slices.Sorted(slices.Values(replicas)), c.except(replicas)); m.improves() {
			replicas[slices.Index(replicas, m.from)] = m.to
			c.roster[m.from-1].replicas--
			c.roster[m.to-1].replicas++
			moved = true
		}
	}
	return moved
}

// This is TestZones_Simulation for the choice of nodes alone.
func TestZones_200Nodes(t *testing.T) {
	counts := []int{5000} // with fewer, the random leaders alone make the loads differ by 10 %
	if os.Getenv("AMQPD_LONG") != "" {
		counts = []int{25_000, 50_000, 100_000}
	}
	for _, queues := range counts {
		simulate200Nodes(t, queues, false)
		simulate200Nodes(t, queues, true)
	}
}

func simulate200Nodes(t *testing.T, queues int, repair bool) {
	sizes, random := []int{15, 35, 60, 90}, rand.New(rand.NewPCG(1, uint64(queues)))
	var c largeCluster
	for i := range uint8(200) {
		c.roster = append(c.roster, member{node: &Node{Name: "n", Number: i + 1, Alive: true}})
	}
	if !repair {
		c.setZones(sizes)
	}
	began := time.Now()
	for range queues {
		c.declare(uint8(1+random.IntN(len(c.roster))), []int{2, 3, 3, 5}[random.IntN(4)])
	}
	if repair {
		began = time.Now()
		c.setZones(sizes)
		for c.spreadOnce() {
		}
	}
	t.Logf("%d queues, repair=%t: %v", queues, repair, time.Since(began))
	for _, replicas := range c.queues {
		checkSpread(t, c.roster, replicas, min(len(sizes), len(replicas)))
	}
	checkLoads(t, c.roster)
}
