package timeseries

import (
	"reflect"
	"testing"
)

func TestGaps(t *testing.T) {
	g := gaps{}.with(gap{0, 20}).with(gap{100, 120}).with(gap{115, 130}).with(gap{200, 205}).with(gap{weekAge, weekAge + 50})
	if want := (gaps{{100, 130}, {weekAge, weekAge + 50}}); !reflect.DeepEqual(g, want) {
		t.Errorf("gaps are %v, want %v", g, want)
	}
}
