package timeseries

import (
	"math"
	"slices"
	"testing"
)

func TestFailovers_Gaps(t *testing.T) {
	var f failovers
	for i, reported := range []bool{true, false, true, true, false, false} {
		f.noteReport(100+int64(i)*Interval, reported)
	}
	if want := (gaps{{100, 110}, {115, math.MaxInt64}}); !slices.Equal(f.allGaps(), want) {
		t.Errorf("gaps are %v, want %v", f.allGaps(), want)
	}
}

func TestFailovers_KeepOnlyTheNewest(t *testing.T) {
	var f failovers
	for i := range int64(100) {
		f.noteReport(100+i*Interval, i%2 == 0)
		f.noteLeader(i, uint8(1+i/2%2), "node")
	}
	if len(f.gaps) != maxFailovers || len(f.changes) != maxFailovers || f.changes[maxFailovers-1].At != 98 {
		t.Errorf("%+v", f)
	}
}
