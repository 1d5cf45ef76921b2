package testseed

import (
	"slices"
	"testing"
)

func TestNew_RepeatsItsNumbers(t *testing.T) {
	if first, second := New().Perm(100), New().Perm(100); !slices.Equal(first, second) {
		t.Errorf("two generators gave %v and %v", first, second)
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]uint64{"1": 1, "4294967296": 1 << 32, "0": 0, "-1": 0, "seven": 0} {
		if got, err := Parse(text); got != want || (err == nil) != (want != 0) {
			t.Errorf("%q is %d: %v", text, got, err)
		}
	}
}
