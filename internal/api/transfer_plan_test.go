package api

import "testing"

func TestPlan_AddsUpTheLoadOfEachQueue(t *testing.T) {
	var p TransferPlan
	p.Load("a").Add(10, true, false)
	p.Load("b").Add(1, false, false)
	p.Load("a").Add(5, false, true)
	if got := *p.Destinations["a"]; len(p.Destinations) != 2 || got != (TransferLoad{Messages: 2, Bytes: 15, Expiring: 1, Lasting: 1}) {
		t.Errorf("there are %d destinations, and a has %+v", len(p.Destinations), got)
	}
}
