package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestVoters_Steps(t *testing.T) {
	voter, ready := possibleVoter{voter: true, ready: true}, possibleVoter{ready: true}
	with := func(c possibleVoter, change func(*possibleVoter)) possibleVoter { change(&c); return c }
	leader := with(voter, func(c *possibleVoter) { c.leader = true })
	gone := with(possibleVoter{voter: true}, func(c *possibleVoter) { c.gone = true })
	drained := with(leader, func(c *possibleVoter) { c.ready, c.gone = false, true })
	witness := with(ready, func(c *possibleVoter) { c.witness = true })
	for _, test := range []struct {
		name            string
		all             []possibleVoter
		promote, demote string
	}{
		{"one alone", []possibleVoter{leader}, "", ""},
		{"two: one votes", []possibleVoter{leader, ready}, "", ""},
		{"two who vote, after a third has left", []possibleVoter{voter, leader}, "", "0"},
		{"three", []possibleVoter{leader, ready, ready}, "1", ""},
		{"three, half way", []possibleVoter{leader, voter, ready}, "2", ""},
		{"a voter is away for a while", []possibleVoter{leader, voter, {voter: true}, ready}, "", ""},
		{"a voter is away for long", []possibleVoter{leader, voter, gone, ready}, "3", ""},
		{"its vote goes when another has it", []possibleVoter{leader, voter, gone, voter}, "", "2"},
		{"nobody can replace it", []possibleVoter{leader, voter, gone}, "", ""},
		{"the only voter wants to stop", []possibleVoter{drained, ready}, "1", ""},
		{"the other has the vote", []possibleVoter{drained, voter}, "", "0"},
		{"a witness votes first", []possibleVoter{leader, voter, voter, witness}, "3", ""},
		{"but not alone", []possibleVoter{leader, witness}, "", ""},
	} {
		for i := range test.all {
			test.all[i].id, test.all[i].host = fmt.Sprint(i), fmt.Sprint(i)
		}
		if promote, demote := changeOfVoters(test.all); promote != test.promote || demote != test.demote {
			t.Errorf("%s: %q gets a vote, %q loses one; want %q, %q", test.name, promote, demote, test.promote, test.demote)
		}
	}
}

// From any state, the steps converge on an odd number of voters that is spread across hosts.
func TestVoters_Settle(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		all := make([]possibleVoter, 1+r.IntN(8))
		for i := range all {
			all[i] = possibleVoter{id: fmt.Sprint(i), host: fmt.Sprint(r.IntN(4)), voter: r.IntN(2) == 0, ready: true, witness: r.IntN(9) == 0}
		}
		all[0].voter, all[0].leader = true, true
		steps := 0
		for ; ; steps++ {
			promote, demote := changeOfVoters(all)
			if promote == "" && demote == "" {
				break
			}
			if steps > 20 {
				t.Fatalf("%+v never settles", all)
			}
			for i := range all {
				all[i].voter = (all[i].voter || all[i].id == promote) && all[i].id != demote
			}
		}
		voters, hosts, usedHosts := 0, map[string]bool{}, map[string]bool{}
		for _, c := range all {
			hosts[c.host] = true
			if c.voter {
				voters++
				usedHosts[c.host] = true
			}
		}
		if wanted := min(maxVoters, len(all)-(1-len(all)%2)); voters != wanted {
			t.Fatalf("%d of %d vote: %+v", voters, len(all), all)
		}
		if voters >= 4 && len(usedHosts) < min(len(hosts), voters-2) {
			t.Fatalf("%d voters on %d of %d hosts: %+v", voters, len(usedHosts), len(hosts), all)
		}
	}
}

// A rolling restart stops the next node as soon as this one is ready.
func TestVoters_ReplacementVotesWhenItIsReadyAfterAnOutage(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, _ := w.three()
		a.kill()
		b.kill()
		delete(w.nodes, "a")
		a = w.start("a", func(config *Config) { config.ID, config.Expect = "id-new", 3 })
		pass(4 * votersTimeout)
		w.start("b", expect(3))
		w.ready(a)
		if !slices.Contains(a.voters(), a.config.ID) {
			t.Errorf("the voters are %v", a.voters())
		}
	})
}
