package cluster

import (
	"slices"
	"strconv"
	"testing"
)

func TestVoters_Zones(t *testing.T) {
	for zones, want := range map[string]string{
		"aabbcc": "aabbc", "aaabbbccc": "aabbc", "aabc": "abc", "aaabc": "abc", "aaaaabc": "abc", "aaaabb": "aaabb", "aaaaaa": "aaaaa",
	} {
		var all []possibleVoter
		for i, zone := range zones {
			all = append(all, possibleVoter{id: strconv.Itoa(i), zone: string(zone), ready: true, leader: i == 0, voter: i < votersOf(len(zones))})
		}
		for range 2 * len(all) {
			promote, demote := changeOfVoters(all)
			for i, c := range all {
				all[i].voter = c.id == promote || c.voter && c.id != demote
			}
		}
		got := ""
		for _, c := range all {
			if c.voter {
				got += c.zone
			}
		}
		if got != want {
			t.Errorf("of %s, %s vote; want %s", zones, got, want)
		}
	}
}

func TestRegistration_Zone(t *testing.T) {
	for _, zone := range []string{"", "eu-1a", "a,b zone=% features=ü"} {
		r := registration{Version: withFeatures("1", withZone([]string{"zones"}, zone))}
		if version, features := r.release(); version != "1" || !slices.Equal(features, []string{"zones"}) || r.zone() != zone {
			t.Errorf("%q is read as %q, %q, %q", r.Version, version, features, r.zone())
		}
	}
}
