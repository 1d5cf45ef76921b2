// Package figure prints the results of a measurement, each beside its aim.
package figure

import (
	"fmt"
	"slices"
	"testing"
)

// Note prints a figure that has no aim.
func Note(t testing.TB, what string, value float64, unit string) {
	t.Helper()
	t.Logf("%-72s %12.2f %s", what, value, unit)
}

// AtMost prints a figure beside its upper limit, and reports whether the figure meets that aim.
func AtMost(t testing.TB, what string, value, aim float64, unit string) bool {
	t.Helper()
	return judge(t, what, value, fmt.Sprint(unit, "; aim: at most ", aim), value <= aim)
}

// AtLeast prints a figure beside its lower limit, and reports whether the figure meets that aim.
func AtLeast(t testing.TB, what string, value, aim float64, unit string) bool {
	t.Helper()
	return judge(t, what, value, fmt.Sprint(unit, "; aim: at least ", aim), value >= aim)
}

func judge(t testing.TB, what string, value float64, rest string, met bool) bool {
	t.Helper()
	if !met {
		rest += "; MISSED"
	}
	Note(t, what, value, rest)
	return met
}

// Median sorts the results of several rounds, and returns the middle one.
func Median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
