package limituse

import "testing"

func TestMerge_AddsPartsAndHolders(t *testing.T) {
	part := func(used int64, user, host string) []Use {
		return []Use{
			{Key: Key{Limit: "summed"}, Used: used, Max: 10, Summed: true, Largest: Holder{user, used, host, used, "job"}},
			{Key: Key{Limit: "whole"}, Used: 2, Max: 10, Largest: Holder{User: user, Count: 2}},
		}
	}
	all := Merge(part(3, "ann", "a"), part(1, "bob", "a"), part(5, "ann", "b"))
	if len(all) != 2 || all[0].Used != 9 || all[0].Largest != (Holder{"ann", 8, "b", 5, "job"}) {
		t.Fatalf("%+v", all)
	}
	if all[1].Used != 2 || all[1].Largest != (Holder{}) {
		t.Errorf("a limit that is neither summed nor near: %+v", all[1])
	}
}

func TestTally_FindsTheUserAcrossHosts(t *testing.T) {
	tally := Tally{}
	for _, h := range []Holder{{"bob", 4, "c", 4, ""}, {"ann", 2, "a", 2, "x"}, {"ann", 1, "a", 1, "y"}, {"ann", 2, "b", 2, "z"}} {
		tally.Add(h)
	}
	if got := tally.Largest(); got != (Holder{"ann", 5, "a", 3, ""}) {
		t.Errorf("%+v", got)
	}
}
