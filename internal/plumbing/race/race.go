package race

import (
	"runtime/debug"
	"slices"
)

// Enabled reports whether the program was built with the race detector.
func Enabled() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Pick returns racing under the race detector, and otherwise usual.
func Pick[T any](usual, racing T) T {
	if Enabled() {
		return racing
	}
	return usual
}
