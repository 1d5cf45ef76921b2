package disk

// SimVolume is a simulated disk.
type SimVolume interface {
	FS
	FreeTeller
	SizeTeller
}

// Simulated returns the disk of the calling process.
var Simulated func() SimVolume
