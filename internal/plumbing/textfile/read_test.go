package textfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if _, err := Read(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	for saved, want := range map[string]string{
		"":                     "",
		"sé\r\n":               "sé\r\n",
		"\xef\xbb\xbfsé":       "sé",
		utf16Text("sé", false): "sé",
		utf16Text("sé", true):  "sé",
		"a\x00\xe9\x80":        "a\x00\xe9\x80", // random bytes
	} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(path); string(got) != want || err != nil {
			t.Errorf("%q is read as %q, %v", saved, got, err)
		}
	}
}
