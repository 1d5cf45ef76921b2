package backup

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"amqpd/internal/cli/operation"
)

func TestBackupDirectory_Surplus(t *testing.T) {
	// Each letter is an archive, oldest first: whole, empty, incomplete, or whole and of another cluster.
	kinds := map[rune]backupKind{'w': wholeBackup, 'e': emptyBackup, 'i': incompleteBackup, 'o': wholeBackup}
	for history, want := range map[string][]int64{
		"ww": nil, "wwww": {1, 2}, "wiiw": nil, "wwwiii": nil, "iwiw": {1}, "wweee": {3}, "eeww": {1, 2}, "wwooo": {3}, "oowww": {3},
	} {
		path, clock := t.TempDir(), time.Now()
		var got []int64
		for _, letter := range history {
			d, err := openBackupDirectory(path)
			if err != nil {
				t.Fatal(err)
			}
			part, cluster := filepath.Join(path, "part"), "00000000"
			if letter == 'o' {
				cluster = "11111111"
			}
			clock = clock.Add(-time.Hour) // the order must not depend on it
			err = os.WriteFile(part, nil, 0o600)
			if err == nil {
				_, err = d.add(part, clock, cluster, kinds[letter])
			}
			if err != nil {
				t.Fatal(err)
			}
			got = nil
			for _, old := range d.surplus(2) {
				got = append(got, old.number)
			}
			d.lock.Close()
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: removes %v, want %v", history, got, want)
		}
	}
}

func TestReadBack_RefusesABadFile(t *testing.T) {
	c := &job{Run: &operation.Run{Ctx: t.Context(), Out: io.Discard, Err: io.Discard}}
	for _, content := range []string{"", "\x28\xb5\x2f\xfd cut"} {
		name := filepath.Join(t.TempDir(), "part")
		err := os.WriteFile(name, []byte(content), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.readBack(name)
		if err == nil {
			t.Errorf("%q passes", content)
		}
	}
}
