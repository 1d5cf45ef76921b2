package stream

import "testing"

func TestGroup_Handover(t *testing.T) {
	first, second := MemberID{1, "b"}, MemberID{2, "a"}
	g, turns := Group{Partition: 1}, uint64(0)
	expect := func(what string, want Order) {
		t.Helper()
		turns++
		if got, _ := g.Next(turns); got != want {
			t.Fatalf("%s: got %+v, want %+v", what, got, want)
		}
	}
	expect("no members", Order{})
	g.Join(first, 0)
	expect("the only member", Order{first, 2, true})
	g.Join(second, 0)
	expect("partition 1 belongs to the second of two", Order{first, 2, false})
	expect("the holder has not answered", Order{})
	g.Release(1)
	expect("the release of another turn", Order{})
	g.Release(2)
	expect("the holder has answered", Order{second, 6, true})
	if g.Holds(2) || !g.Holds(6) {
		t.Fatal("the old holder may store offsets, or the new one may not")
	}
	g.Leave(func(m MemberID) bool { return m.Node == "a" })
	expect("the holder's node is gone", Order{first, 7, true})
}

func TestGroup_NewLeaderKeepsTheHolder(t *testing.T) {
	var g Group
	g.Join(MemberID{2, "a"}, 41)
	g.Join(MemberID{1, "b"}, 0)
	if got, _ := g.Next(100); got != (Order{MemberID{2, "a"}, 41, false}) {
		t.Fatalf("got %+v, want the inherited turn to be recalled first", got)
	}
}
