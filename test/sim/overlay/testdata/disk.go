package disk

// SimVolume is a simulated disk.
type SimVolume interface {
	FS
	FreeTeller
	SizeTeller
}

// Simulated returns the disk of the calling process.
var Simulated func() SimVolume

// SimSynced gets each write that a sync of the calling process makes durable.
var SimSynced func(data []byte)

func (f *memoryFile) simUnsynced(each func(data []byte)) {
	for _, w := range f.unsynced {
		each(w.data)
	}
}

// SimUnsynced calls each with the writes that are not durable yet.
func (m *MemoryFS) SimUnsynced(each func(data []byte)) {
	for _, f := range m.files {
		f.simUnsynced(each)
	}
}
