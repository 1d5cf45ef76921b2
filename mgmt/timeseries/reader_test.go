package timeseries

import "testing"

func TestReader_SteadyRise(t *testing.T) {
	const start, end = 900_000, 907_000
	batches, burst := &series{}, &series{}
	for now := int64(start); now <= end; now += Interval {
		batches.put(retainBasic, now, Ready, (now-start)/600*500)
	}
	burst.put(retainBasic, end-1000, Ready, 5000)
	for name, c := range map[string]struct {
		series     *series
		step, want int64
	}{
		"batches":         {batches, 900, 500},
		"between batches": {batches, 60, 0},
		"one burst":       {burst, 900, 0},
		"no samples":      {nil, 900, 0},
	} {
		r := Reader{sampler: &Sampler{}, series: c.series, keep: retainBasic, Windows: Windows{Now: end * 1000}}
		if got := r.SteadyRise(Ready, c.step); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
