package seed

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFiles_Define(t *testing.T) {
	for _, row := range []struct {
		files                map[string]string
		users, vhosts, fails bool
	}{
		{files: map[string]string{"a": `{"users": [{}]}`, "b": `{"vhosts": [{}]}`}, users: true, vhosts: true},
		{files: map[string]string{"a": `{"users": []}`, ".hidden": `{"users": [{}]}`}},
		{files: map[string]string{"a": "\ufeff" + `{"vhosts": [{}]}`}, vhosts: true},
		{files: map[string]string{"a": `{"users"`}, fails: true},
	} {
		dir := t.TempDir()
		for name, text := range row.files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		users, vhosts, err := Files{Path: dir}.Define()
		if users != row.users || vhosts != row.vhosts || (err != nil) != row.fails {
			t.Errorf("%v: users %v, virtual hosts %v, %v", row.files, users, vhosts, err)
		}
	}
}
