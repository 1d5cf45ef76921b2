package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// version is this build's version. Releases set it with -ldflags "-X main.version=...".
var version = "0.8.0"

// versionLine returns the output of `amqpd version`: the version, the commit if the build recorded
// one, the Go release and the platform.
func versionLine() string {
	commit := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" && len(s.Value) >= 12 {
				commit = " (" + s.Value[:12] + ")"
			}
		}
	}
	return fmt.Sprintf("amqpd %s%s %s %s/%s", version, commit, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
