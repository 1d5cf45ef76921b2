package node

import (
	"os"
	"strconv"
	"testing"
)

// Setting returns the number in the environment variable name, or otherwise if it is unset. Make
// targets use such variables to lengthen a test or replay a seed.
func Setting(t testing.TB, name string, otherwise uint64) uint64 {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}
