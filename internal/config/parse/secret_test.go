package parse

import (
	"os"
	"path/filepath"
	"testing"
)

// A secret file gives the same secret regardless of encoding and line endings.
func TestSecret_FromAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for _, saved := range []string{"abc", "abc\r\n", "\xef\xbb\xbfabc\n", "\xff\xfea\x00b\x00c\x00\r\x00\n\x00"} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Secret("@" + path); got != "abc" || err != nil {
			t.Errorf("%q is %q, %v", saved, got, err)
		}
	}
}
