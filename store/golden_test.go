package store

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"amqpd/internal/plumbing/disk"
)

var update = flag.Bool("update", false, "write the data directory of the current format to testdata")

// goldenState produces the contents of the directories in testdata. It uses every kind of record, as
// well as runs, a checkpoint and carried messages.
func goldenState(t *testing.T, s *Store) ledgerState {
	s.RecoveryDone()
	hurry(s)
	l := newLedger(t, s, 77)
	for i := range 500 {
		l.step()
		if i%40 == 0 {
			runCompactor(s, 2)
		}
	}
	runCompactor(s, 3)
	for range 20 {
		l.step()
	}
	s.Wait(s.End())
	return l.state
}

// TestOldFormatsOpen opens a cleanly stopped and a crashed directory of every format. A layout change
// that fails here needs a new row in formats, and a run with -update for that row.
func TestOldFormatsOpen(t *testing.T) {
	for _, version := range []int{1, 2, 4} { // the formats for streams change no layout
		for _, how := range []string{"stopped", "crashed"} {
			name := filepath.Join("testdata", fmt.Sprintf("format-%d-%s.tar.gz", version, how))
			t.Run(name, func(t *testing.T) {
				if *update && version == 4 {
					writeGolden(t, name, how == "stopped")
				}
				want, err := os.ReadFile(name + ".txt")
				if err != nil {
					t.Fatal(err)
				}
				o := testOptions(t, t.TempDir())
				unpack(t, name, o.Dir)
				var told bytes.Buffer
				if err := checkDir(Options{Dir: o.Dir}, &told); err != nil {
					t.Errorf("check: %v\n%s", err, told.String())
				}
				s := open(t, o)
				got := recoveredState(t, s, 100, nil)
				if got.String() != string(want) {
					t.Errorf("holds\n%s\nnot\n%s", got, want)
				}
				if s.Stats().Damaged != 0 {
					t.Error(s.Damage())
				}
				verify(t, s)
			})
		}
	}
}

// writeGolden archives a new directory and writes its expected contents next to the archive.
func writeGolden(t *testing.T, name string, stopped bool) {
	o := testOptions(t, t.TempDir())
	s := open(t, o)
	state := goldenState(t, s).String()
	if stopped {
		closeStore(t, s)
	} else {
		s.compactor.mu.Lock() // archive the directory between two rounds of the compactor
		defer s.compactor.mu.Unlock()
	}
	var packed bytes.Buffer
	zipped := gzip.NewWriter(&packed)
	files := tar.NewWriter(zipped)
	if err := files.AddFS(os.DirFS(o.Dir)); err != nil {
		t.Fatal(err)
	}
	if err := files.Close(); err != nil {
		t.Fatal(err)
	}
	if err := zipped.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{name: packed.Bytes(), name + ".txt": []byte(state)} {
		if err := os.WriteFile(name, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// unpack extracts an archive into dir.
func unpack(t *testing.T, name, dir string) {
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	zipped, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for files := tar.NewReader(zipped); ; {
		h, err := files.Next()
		if err == io.EOF {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.FileInfo().IsDir() {
			err = os.MkdirAll(path, 0o750)
		} else {
			var content []byte
			if content, err = io.ReadAll(files); err == nil {
				err = os.MkdirAll(filepath.Dir(path), 0o750)
			}
			if err == nil {
				err = os.WriteFile(path, content, 0o640)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestUpgradeIsAtomic cuts the power before each disk operation while a directory of an older format
// is opened.
func TestUpgradeIsAtomic(t *testing.T) {
	for _, version := range []int{1, 2} {
		for _, how := range []string{"stopped", "crashed"} {
			name := filepath.Join("testdata", fmt.Sprintf("format-%d-%s.tar.gz", version, how))
			want, err := os.ReadFile(name + ".txt")
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			unpack(t, name, dir)
			drive := disk.NewMemoryFS()
			holds := func(fsys disk.FS, when string) {
				o := testOptions(t, "data")
				o.FS = fsys
				s, err := Open(o)
				if err != nil {
					t.Errorf("%s, %s: %v", name, when, err)
					return
				}
				if got := recoveredState(t, s, 100, nil); got.String() != string(want) || s.Stats().Damaged > 0 {
					t.Errorf("%s, %s: damage %v; it holds\n%s\nnot\n%s", name, when, s.Damage(), got, want)
				}
				closeStore(t, s)
			}
			loadInto(t, drive, dir, "data")
			rnd, points := rand.New(rand.NewPCG(1, 1)), 0
			var mu sync.Mutex // the committer and the compactor both write
			holds(&disk.FaultyFS{FS: drive, Before: func(op disk.Op) error {
				mu.Lock()
				defer mu.Unlock()
				if op.Kind.Changes() && points < 60 && !t.Failed() {
					points++
					for kind := range 3 {
						holds(drive.Crash(chooser(kind, rnd)), fmt.Sprintf("cut before %+v", op))
					}
				}
				return nil
			}}, "at first")
			t.Logf("%s: %d points", name, points)
		}
	}
}

// loadInto copies the files of a directory to an in-memory disk and syncs them.
func loadInto(t *testing.T, drive *disk.MemoryFS, from, to string) {
	err := filepath.WalkDir(from, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		p, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		name = filepath.Join(to, name)
		return replaceFile(drive, name, func(f disk.File) error {
			_, err := f.WriteAt(p, 0)
			return errors.Join(err, f.Sync(), drive.SyncDir(filepath.Dir(name)))
		})
	})
	for _, dir := range []string{to, logDir(to)} {
		err = errors.Join(err, drive.SyncDir(dir))
	}
	if err != nil {
		t.Fatal(err)
	}
}
