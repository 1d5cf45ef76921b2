//go:build !linux

package main

import (
	"io"
	"os"
)

// splitStandardError returns the writer for log lines.
func splitStandardError() io.Writer { return os.Stderr }
