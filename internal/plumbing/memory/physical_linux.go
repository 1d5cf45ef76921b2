package memory

import "golang.org/x/sys/unix"

// physical returns the memory of the machine in bytes, or 0 if it is unknown.
func physical() uint64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	return uint64(info.Totalram) * uint64(info.Unit) //nolint:unconvert // Totalram has 32 bits on some platforms
}
