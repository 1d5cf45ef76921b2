package store

import (
	"runtime/debug"
	"slices"
	"testing"
)

// few returns the number of cases to test: all normally, and racing under the race detector. There a
// case costs eight times as much, and further cases run the same code. `make test` also runs this
// package's tests without the race detector.
func few[N int | int64 | uint64](all, racing N) N {
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		return racing
	}
	return all
}

// skipUnderRace skips a test that gains nothing from the race detector.
func skipUnderRace(t *testing.T) {
	t.Helper()
	if few(1, 0) == 0 {
		t.Skip("runs without the race detector")
	}
}
