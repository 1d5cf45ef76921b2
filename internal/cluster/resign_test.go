package cluster

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"
)

func startVoters(w *testCluster, names string) (nodes []*testNode) {
	for _, name := range strings.Split(names, "") {
		nodes = append(nodes, w.start(name, expect(len(names))))
	}
	w.ready(nodes...)
	pass(5 * time.Second)
	return nodes
}

// Most members leave at the same moment, with the leader among them or not. Those that stay can still decide.
func TestResign_SimultaneousDeparturesKeepTheMajority(t *testing.T) {
	for names, leaving := range map[string]int{"ab": 1, "abc": 2, "abcde": 3} {
		for first := range len(names) {
			inMemory(t, func(t *testing.T, w *testCluster) {
				nodes := startVoters(w, names)
				var departures sync.WaitGroup
				for i := range leaving {
					n := nodes[(first+i)%len(nodes)]
					departures.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
						defer cancel()
						err := n.Resign(ctx)
						if err != nil {
							t.Errorf("%s of %s: %v", n.config.Name, names, err)
						}
						n.Close()
					})
				}
				departures.Wait()
				nodes[(first+leaving)%len(nodes)].propose(t, "after")
			})
		}
	}
}

func TestResign_IsRefusedWhileTheVoteIsNeeded(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		nodes := startVoters(w, "abc")
		nodes[0].Close()
		pass(5 * time.Second)
		for _, n := range nodes[1:] {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			err := n.Resign(ctx)
			cancel()
			if err == nil {
				t.Fatalf("%s has given up a vote that the majority needs", n.config.Name)
			}
			n.propose(t, "still a voter")
		}
	})
}
