package meta

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

// setZones puts the nodes a, b, c, ... into the zones that the letters name.
func setZones(t *testing.T, s *State, zones string) {
	t.Helper()
	for i, zone := range zones {
		apply(t, s, SetZone{fmt.Sprintf("%c-id", 'a'+i), string(zone)})
	}
}

func TestZones_Replacement(t *testing.T) {
	s := clustered(t, "abcdef")
	setZones(t, s, "xxyyzz")
	declare(t, s, "q", "quorum")
	for _, step := range []struct {
		commands []Command
		target   string
	}{
		{nil, "ace"},
		{[]Command{fence("e", 1), ReplaceNode{"e-id"}}, "acf"},
		{[]Command{fence("f", 1), ReplaceNode{"f-id"}}, "abc"},
		{[]Command{register("e", 2)}, "abc"},
		{[]Command{register("f", 2)}, "ace"},
		{[]Command{DrainNode{"c-id", true, true}}, "ade"},
	} {
		for _, c := range step.commands {
			apply(t, s, c)
		}
		for p := range s.View().Placements() {
			if got := names(s.View(), p.Target); got != step.target {
				t.Fatalf("after %+v the target is %s, want %s", step.commands, got, step.target)
			}
		}
	}
}

// Queues are placed before and after the nodes get uneven zones.
func TestZones_Simulation(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		simulateZones(t, []int{2, 3, 5}, 300)
		return
	}
	for _, queues := range []int{25_000, 50_000, 100_000} {
		simulateZones(t, []int{4, 9, 20, MaxNodes - 33}, queues)
	}
}

func simulateZones(t *testing.T, sizes []int, queues int) {
	for _, repair := range []bool{false, true} {
		s, random := clustered(t, ""), rand.New(rand.NewPCG(1, uint64(queues)))
		var zones Batch
		for zone, size := range sizes {
			for range size {
				c := register(strconv.Itoa(len(zones.Commands)), 1)
				apply(t, s, c)
				zones.Commands = append(zones.Commands, SetZone{c.ID, strconv.Itoa(zone)})
			}
		}
		if !repair {
			apply(t, s, zones)
		}
		began := time.Now()
		kinds := []string{"quorum", "stream", "quorum x-quorum-initial-group-size=xx", "quorum x-quorum-initial-group-size=xxxxx"}
		for i := range queues {
			declare(t, s, strconv.Itoa(i), fmt.Sprintf("%s at=%d", kinds[random.IntN(len(kinds))], random.IntN(len(zones.Commands))))
		}
		if repair {
			began = time.Now()
			apply(t, s, zones)
			apply(t, s, SpreadQueues{})
		}
		t.Logf("%d queues, repair=%t: %v", queues, repair, time.Since(began))
		for p := range s.View().Placements() {
			checkSpread(t, s.View().members(), p.Target.list(), min(len(sizes), int(p.Wish.Copies)))
			if p.Incoming != p.Target&^p.InSync {
				t.Fatalf("%+v does not wait for its new replicas", p)
			}
		}
		checkLoads(t, s.View().members())
	}
}

// checkSpread checks the number of zones that a queue's replicas are in.
func checkSpread(t *testing.T, r roster, replicas []uint8, zones int) {
	t.Helper()
	used := map[string]bool{}
	for _, number := range replicas {
		used[r[number-1].node.Zone] = true
	}
	if len(used) != zones {
		t.Fatalf("the replicas %v are in the zones %v, want %d zones", replicas, used, zones)
	}
}

// checkLoads checks that loads within a zone differ by 10 % at most.
func checkLoads(t *testing.T, r roster) {
	t.Helper()
	loads := map[string][]int{}
	for _, m := range r {
		loads[m.node.Zone] = append(loads[m.node.Zone], m.replicas)
	}
	for zone, load := range loads {
		if 10*slices.Max(load) > 11*slices.Min(load) {
			t.Errorf("the nodes of zone %s have %v replicas", zone, load)
		}
	}
}
