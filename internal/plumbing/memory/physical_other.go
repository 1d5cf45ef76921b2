//go:build !linux && !darwin

package memory

// physical returns the memory of the machine in bytes, or 0 if it is unknown.
func physical() uint64 { return 0 }
