package refusal

import (
	"strconv"
	"testing"
	"time"
)

func TestRepeats_LimitsAFlood(t *testing.T) {
	for topics, want := range map[int]int{1: 1, 2: 2, freeTexts: freeTexts, 600: freeTexts + 9} {
		var r Repeats
		logged := 0
		for second := range 600 {
			if r.Admit(strconv.Itoa(second%topics), time.Unix(int64(second), 0)) {
				logged++
			}
		}
		if logged != want {
			t.Errorf("%d topics in turn: %d lines in ten minutes, want %d", topics, logged, want)
		}
	}
}
