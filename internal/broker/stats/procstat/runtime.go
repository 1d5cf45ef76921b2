package procstat

import "runtime/metrics"

// Runtime holds the Go runtime's statistics. All but Collections are in bytes.
type Runtime struct {
	Total, Heap, HeapFree, Stacks, Metadata uint64
	Collections, Reclaimed                  uint64
}

// ReadRuntime does not stop the world.
func ReadRuntime() (m Runtime) {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/frees:bytes"},
	}
	metrics.Read(samples)
	at := func(i int) uint64 {
		if samples[i].Value.Kind() != metrics.KindUint64 {
			return 0
		}
		return samples[i].Value.Uint64()
	}
	m.Total, m.Heap, m.HeapFree, m.Stacks = at(0)-at(5), at(1), at(2)+at(3), at(4)
	m.Metadata = m.Total - min(m.Total, m.Heap+m.HeapFree+m.Stacks)
	m.Collections, m.Reclaimed = at(6), at(7)
	return m
}
