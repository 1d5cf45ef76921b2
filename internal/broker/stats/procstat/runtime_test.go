package procstat

import (
	"runtime"
	"testing"
)

func TestReadRuntime(t *testing.T) {
	runtime.GC()
	if m := ReadRuntime(); m.Heap == 0 || m.Collections == 0 || m.Total != m.Heap+m.HeapFree+m.Stacks+m.Metadata {
		t.Errorf("%+v", m)
	}
}
