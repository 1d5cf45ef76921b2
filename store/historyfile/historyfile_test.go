package historyfile

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/plumbing/kv"
	"amqpd/store"
)

func TestCheck(t *testing.T) {
	for _, row := range []struct {
		name             string
		written, damaged []string
	}{
		{"no files", nil, nil},
		{"intact", []string{Rates, Audit}, nil},
		{"one damaged", []string{Rates, Audit}, []string{Audit}},
		{"both damaged", []string{Rates, Audit}, []string{Rates, Audit}},
	} {
		t.Run(row.name, func(t *testing.T) {
			dir := t.TempDir()
			for _, name := range row.written {
				db := New(dir, name, slog.New(slog.DiscardHandler))
				err := db.Write([]kv.Pair{{Key: []byte("k"), Value: []byte("v")}})
				db.Close()
				if err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range row.damaged {
				if err := os.WriteFile(filepath.Join(dir, store.HistoryDir, name), bytes.Repeat([]byte("x"), 64<<10), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var out strings.Builder
			Check(dir, &out)
			lines := slices.Collect(strings.Lines(out.String()))
			if len(lines) != len(row.damaged) {
				t.Fatalf("warnings: %q", lines)
			}
			for i, name := range row.damaged {
				if !strings.Contains(lines[i], name) || !strings.Contains(lines[i], "sets it aside") {
					t.Errorf("warning for %s: %q", name, lines[i])
				}
			}
		})
	}
}
