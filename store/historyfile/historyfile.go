package historyfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/kv"
	"amqpd/store"
)

// The files in store.HistoryDir. They are independent: losing one does not affect the others.
const (
	Rates = "rates.db"
	Week  = "week.db"
	Audit = "audit.db"
	Ages  = "ages.db"
)

// historyHeadroom is how many bytes must be free for history to be written. The last free space is
// reserved for the store, which needs it to record acknowledgements and so free more.
const historyHeadroom = 8 << 20

// weekMapped is the size in bytes below which the file Week stays. The other files are much smaller.
const weekMapped = 512 << 20

// Prepare creates the directory of the history before the goroutines start that write into it. If root runs the node, a new
// directory gets its owner a moment after it exists, and a file that is created in that moment would stay root's.
func Prepare(dataDir string) {
	_ = disk.Mkdir(filepath.Join(dataDir, store.HistoryDir), 0o750) // it usually exists, and each writer reports its own failure
}

// New returns one of the history databases, not yet opened.
func New(dataDir, name string, log *slog.Logger) *kv.DB {
	mapped := 0
	if name == Week {
		mapped = weekMapped
	}
	return kv.New(filepath.Join(dataDir, store.HistoryDir, name), kv.Options{Log: log, Mapped: mapped, MayWrite: func() error {
		if free, err := (disk.SystemFS{}).Free(dataDir); err == nil && free < historyHeadroom {
			return fmt.Errorf("the disk has less than %d MiB free", historyHeadroom>>20)
		}
		return nil
	}})
}

// Check warns about unreadable history files. They do not affect the exit code, because a node
// starts without them.
func Check(dataDir string, w io.Writer) {
	for _, name := range []string{Rates, Week, Audit, Ages} {
		name = filepath.Join(store.HistoryDir, name)
		switch err := kv.Check(filepath.Join(dataDir, name)); {
		case errors.Is(err, kv.ErrDamaged):
			fmt.Fprintf(w, "warning: %s: %v; the next start sets it aside and begins a new one\n", name, err)
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			fmt.Fprintf(w, "warning: %s cannot be read: %v\n", name, err)
		}
	}
}
