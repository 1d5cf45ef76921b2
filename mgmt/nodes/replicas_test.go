package nodes

import (
	"testing"

	"amqpd/broker"
)

func TestKeepsPace(t *testing.T) {
	for p, want := range map[broker.CopyProgress]bool{
		{Node: "a", Behind: 49}:               true,
		{Node: "a", Behind: 50}:               false,
		{Node: "a", Behind: 1, Syncing: true}: false,
		{Node: "a", Behind: 1, Partial: true}: false,
		{Node: "b"}:                           false,
	} {
		var v broker.QueueView
		v.Copies = []broker.CopyProgress{p}
		if keepsPace(&v, "a") != want {
			t.Errorf("%+v: want %t", p, want)
		}
	}
}
