package meta

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"amqpd/internal/policy"

	"pgregory.net/rapid"
)

// decisions is the golden file of commands, each with a checksum of the resulting state.
const decisions = "testdata/decisions.txt"

// TestDecisions replays commands that an earlier release also applied. During a rolling upgrade two
// releases run at once, and both must reach the same state. A change in behaviour therefore needs a
// new command, used once all nodes support it. The file may be regenerated with -update only if no
// release has the old behaviour.
func TestDecisions(t *testing.T) {
	if *update {
		writeDecisions(t)
	}
	text, err := os.ReadFile(decisions)
	if err != nil {
		t.Fatal(err)
	}
	s := New()
	for i, line := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		encoded, want, _ := strings.Cut(line, " ")
		b, err := hex.DecodeString(encoded)
		if err != nil {
			t.Fatal(err)
		}
		c, err := Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		before := s.View()
		_, refused := s.Apply(c)
		if got := sumOf(t, s); got != want {
			t.Fatalf("line %d: %+v has a different outcome (%v)\nbefore: %q\n after: %q", i+1, c, refused,
				dump(t, s, func(_ *View, f func(Change) error) error { return before.DumpAll(f) }), dump(t, s, (*View).DumpAll))
		}
	}
}

// The size limits must be the same on all nodes, and so in all releases.
func TestDecisions_Bounds(t *testing.T) {
	got := [...]int{policy.MaxName, policy.MaxDepth, policy.MaxArguments, policy.MaxBody, policy.MaxRules, MaxNodes}
	if want := [...]int{255, 200, 120 << 10, 1 << 20, 64 << 20, 63}; got != want {
		t.Errorf("commands are refused beyond %v, and by the nodes of the release before beyond %v", got, want)
	}
}

// sumOf returns a checksum of the entire state.
func sumOf(t fataler, s *State) string {
	sum := sha256.Sum256([]byte(strings.Join(dump(t, s, (*View).DumpAll), "\n")))
	return hex.EncodeToString(sum[:4])
}

// writeDecisions generates random commands of all kinds. Most concern nodes and placements, whose
// outcome depends on earlier commands.
func writeDecisions(t *testing.T) {
	var b strings.Builder
	s := New()
	add := func(c Command) {
		_, _ = s.Apply(c) // a refusal is an outcome too
		fmt.Fprintf(&b, "%s %s\n", hex.EncodeToString(Encode(c)), sumOf(t, s))
	}
	for _, c := range append(First("c", "id", "", HashSHA256), populated...) {
		add(c)
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		due := aims(s.View(), 1)
		if len(due) > 0 && rnd.IntN(2) == 0 {
			add(due[0])
		}
		add(withFound(s.View(), drawPlaced(rnd, s.View())))
	}
	drawn := rapid.Custom(func(t *rapid.T) Command { return anyCommand(t, allRows) })
	for seed := range 200 {
		add(drawn.Example(seed))
	}
	if err := os.WriteFile(decisions, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// drawPlaced generates a random command about replicated queues or their nodes.
func drawPlaced(rnd *rand.Rand, v *View) Command {
	name := string(rune('a' + rnd.IntN(5)))
	queue := "m" + string(rune('0'+rnd.IntN(6)))
	n, known := v.Node(name + "-id")
	switch rnd.IntN(16) {
	case 0, 1:
		kind := []string{"classic", "classic", "quorum"}[rnd.IntN(3)]
		return PutQueue{Queue: Queue{Vhost: "/", Name: queue, Durable: rnd.IntN(4) > 0 || kind == "quorum", Kind: kind, Home: name + "-id"}}
	case 2:
		definition := policy.Definition{"ha-mode": "exactly", "ha-params": rnd.Int64N(4)}
		if rnd.IntN(2) == 0 {
			definition = policy.Definition{"ha-mode": "all", "ha-min-in-sync": rnd.Int64N(4)}
		}
		return mirror("^m", definition)
	case 3, 4:
		if known && n.Alive {
			return FenceNode{n.ID, n.Process}
		}
		return register(name, uint64(rnd.IntN(3)))
	case 5, 6:
		return register(name, uint64(rnd.IntN(9)))
	case 7:
		return []Command{
			ReplaceNode{name + "-id"}, DrainNode{name + "-id", rnd.IntN(2) == 0, rnd.IntN(2) == 0}, SpreadQueues{},
			PlaceQueue{"/", queue, 0, []string{name, "a"}}, SyncQueue{"/", queue, 0, rnd.IntN(2) == 0, Found{}}, ForceLead{"/", queue, 0, name},
			DeleteQueue{"/", queue, 0}, ForgetNode{name + "-id", rnd.IntN(2) == 0},
		}[rnd.IntN(8)]
	}
	q, there := v.Queue("/", queue)
	if !there || !known {
		return register(name, 1)
	}
	p, _ := v.Placement(q.ID)
	if rnd.IntN(4) == 0 {
		return MoveLead{[]LeadMove{{p.Queue, p.Epoch, p.Version, n.Number}}}
	}
	return SetInSync{[]InSyncChange{{p.Queue, p.Epoch, p.Version, p.InSync ^ Nodes(n.Number), n.Process}}}
}
