package timeseries

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func summariesIn(chunk []byte) (list []summary) {
	for len(chunk) > 0 {
		var summaries, others []byte
		_, summaries, others, chunk = cutObject(chunk)
		decodeSummaries(summaries, others, weekStep, func(s summary) { list = append(list, s) })
	}
	return list
}

func TestWeekFormat_KeepsThePeakOfEachMinute(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var chunk []byte
	var all []summary
	for range 500 {
		var list []summary
		for _, f := range []Metric{Ready, DiskFree, Received} {
			s := summary{metric: f, end: weekStep, before: random.Int64N(1 << 40), after: random.Int64N(100)}
			for slot := range s.peaks {
				s.peaks[slot] = random.Int64N(1<<random.IntN(50)+1) - 1 // also noPeak
			}
			s.peaks[random.IntN(peakSlots)] = random.Int64N(1000)
			list = append(list, s)
		}
		chunk, all = appendSummaries(chunk, "q1", list), append(all, list...)
	}
	if !slices.Equal(summariesIn(chunk), all) {
		t.Error("the summaries have changed in the file")
	}
}

// Release 0.9.0 wrote only the peak of the whole step, and the minute that had it.
func TestWeekFormat_ReadsChunksWithoutMinutes(t *testing.T) {
	released := appendVarints(nil, int64(Ready), 3, 4, 4000*peakSlots+2)
	chunk := appendObject(appendObject(nil, "q1", released), "q2", released)
	want := summary{metric: Ready, end: weekStep, before: 3, after: 7, peaks: minutes{noPeak, noPeak, 4000, noPeak, noPeak}}
	if got := summariesIn(chunk); !slices.Equal(got, []summary{want, want}) {
		t.Errorf("got %+v", got)
	}
}
