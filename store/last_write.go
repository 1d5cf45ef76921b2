package store

import (
	"os"
	"path/filepath"
	"time"
)

// LastWrite returns when the log in a data directory was last written, or the current time if that is unknown. No
// stored message is younger. Call it before Open, which writes.
func LastWrite(dir string) (last time.Time) {
	files, _ := os.ReadDir(filepath.Join(dir, logDirName))
	for _, f := range files {
		if info, err := f.Info(); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	if now := time.Now(); last.IsZero() || last.After(now) {
		return now
	}
	return last
}
