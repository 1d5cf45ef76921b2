package main

import (
	"strings"
	"testing"
)

func TestReduce_KeepsWhatTheFailureNeeds(t *testing.T) {
	last := ""
	reduce(strings.Split("abcdefghijk", ""), func(list string) bool {
		fails := strings.Contains(list, "c") && strings.Contains(list, "j")
		if fails {
			last = list
		}
		return fails
	})
	if last != "c,j" {
		t.Errorf("reduced to %q", last)
	}
}
