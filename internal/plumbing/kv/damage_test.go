package kv

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
)

// sample is a file with branch, overflow and free pages.
type sample struct {
	data                 []byte
	pairs, before        map[string]string // contents after the last transaction and after the previous one
	page                 int               // page size in bytes
	root, branch, unused int               // offsets of the root page, the pairs' root page and the freelist
}

func newSample(t testing.TB) *sample {
	path, rnd := filepath.Join(t.TempDir(), "a.db"), rand.New(rand.NewPCG(5, 6))
	db, _ := newDB(t, path)
	s := &sample{pairs: map[string]string{}}
	for _, n := range []int{200, 50, 20} {
		s.before = maps.Clone(s.pairs)
		must(t, change(db, s.pairs, rnd, n, 20))
	}
	data, err := os.ReadFile(path)
	must(t, err)
	must(t, db.file.view(func(tx *bbolt.Tx) error {
		s.data, s.page = data[:tx.Size()], tx.DB().Info().PageSize
		s.root, s.branch = int(tx.Cursor().Bucket().Root())*s.page, int(tx.Bucket(pairsBucket).Root())*s.page
		s.unused = int(native.Uint64(data[tx.ID()%2*s.page+metaFreelistAt:])) * s.page
		return nil
	}))
	return s
}

// open opens data as a DB. The DB must either have the sample's pairs or set the file aside, and must
// work afterwards.
func (s *sample) open(t *testing.T, data []byte) (setAside bool) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a.db")
	must(t, os.WriteFile(path, data, 0o600))
	db, log := newDB(t, path)
	got, err := contents(db)
	if setAside = errors.Is(err, ErrDamaged); setAside {
		if kept, _ := os.ReadFile(path + damagedSuffix); !bytes.Equal(kept, data) || !strings.Contains(log.String(), "set aside") {
			t.Errorf("%d bytes of %d were kept; log: %s", len(kept), len(data), log)
		}
	} else if err != nil || !maps.Equal(got, s.pairs) && !maps.Equal(got, s.before) { // before is valid if the newer meta page was damaged
		t.Fatalf("%d wrong pairs: %v", len(got), err)
	}
	must(t, change(db, got, rand.New(rand.NewPCG(7, 8)), 100, 30))
	db.Close()
	db, _ = newDB(t, path)
	wantContents(t, db, got)
	db.Close()
	return setAside
}

// With plain bbolt, each of these cases crashes the process or corrupts later writes.
func TestDamage_ToTheStructure(t *testing.T) {
	s := newSample(t)
	child := s.branch + pageHeader + 8
	leaf := int(native.Uint64(s.data[child:])) * s.page
	inline := s.root + bytes.Index(s.data[s.root:], summaryBucket) + len(summaryBucket) + bucketHeader
	for name, harm := range map[string]func(p []byte){
		"a page points to itself":      func(p []byte) { native.PutUint64(p[child:], uint64(s.branch/s.page)) },
		"a page has two parents":       func(p []byte) { copy(p[child+elementSize:][:8], p[child:]) },
		"a child is beyond the end":    func(p []byte) { native.PutUint64(p[child:], 1<<40) },
		"an inline bucket is a branch": func(p []byte) { native.PutUint16(p[inline+8:], branchPage); clear(p[inline+pageHeader:][:elementSize]) },
		"a branch has a wrong key":     func(p []byte) { p[s.branch+pageHeader+int(native.Uint32(p[s.branch+pageHeader:]))]-- },
		"a leaf lost its last pair":    func(p []byte) { native.PutUint16(p[leaf+10:], uint16(countOf(p[leaf:])-1)) },
		"a value is 2 GB long":         func(p []byte) { native.PutUint32(p[leaf+pageHeader+12:], 1<<31-1) },
		"a page overflows without end": func(p []byte) { native.PutUint32(p[leaf+12:], 1<<31) },
		"the freelist names a leaf":    func(p []byte) { copy(p[s.unused+pageHeader:][:8], p[child:]) },
		"the freelist is zeroed":       func(p []byte) { clear(p[s.unused:][:s.page]) },
		"the freelist has 2^40 entries": func(p []byte) {
			native.PutUint16(p[s.unused+10:], 0xFFFF)
			native.PutUint64(p[s.unused+pageHeader:], 1<<40)
		},
		"both meta pages are zeroed": func(p []byte) { clear(p[:2*s.page]) },
	} {
		t.Run(name, func(t *testing.T) {
			data := slices.Clone(s.data)
			if harm(data); !s.open(t, data) {
				t.Error("the damage was not detected")
			}
		})
	}
	for _, size := range []int{0, 100, s.page, 2 * s.page, len(s.data) - s.page} {
		if !s.open(t, s.data[:size]) {
			t.Errorf("a file cut to %d bytes was not noticed", size)
		}
	}
	if s.open(t, s.data) {
		t.Error("the intact file was set aside")
	}
}

func FuzzDamage(f *testing.F) {
	s, rnd := newSample(f), rand.New(rand.NewPCG(9, 10))
	for range 40 {
		f.Add(uint8(rnd.Uint32()), uint16(rnd.IntN(100)), []byte{byte(rnd.Uint32())})
	}
	f.Fuzz(func(t *testing.T, page uint8, at uint16, garbage []byte) {
		data := slices.Clone(s.data)
		copy(data[(int(page)*s.page+int(at))%len(data):], garbage)
		s.open(t, data)
	})
}

// Accessing a truncated mapping raises SIGBUS, in this case while bbolt holds its locks.
func TestDamage_WhileOpen(t *testing.T) {
	s := newSample(t)
	for _, size := range []int{0, 2 * s.page} {
		for _, use := range []func(*DB) error{
			func(db *DB) error { _, err := contents(db); return err },
			func(db *DB) error { return db.Write([]Pair{{[]byte("k"), nil}}) },
		} {
			path := filepath.Join(t.TempDir(), "a.db")
			must(t, os.WriteFile(path, s.data, 0o600))
			db, _ := newDB(t, path)
			wantContents(t, db, s.pairs)
			must(t, os.Truncate(path, int64(size)))
			if err := use(db); !errors.Is(err, ErrDamaged) {
				t.Fatalf("cut to %d bytes: %v", size, err)
			}
			must(t, db.Write([]Pair{{[]byte("k"), []byte("v")}}))
			wantContents(t, db, map[string]string{"k": "v"})
		}
	}
}

func TestDamage_MarkerEndsACrashLoop(t *testing.T) {
	s := newSample(t)
	for deaths := range fatalOpenings + 1 {
		path := filepath.Join(t.TempDir(), "a.db")
		must(t, os.WriteFile(path, s.data, 0o600))
		must(t, os.WriteFile(path+markerSuffix, make([]byte, deaths), 0o600))
		db, _ := newDB(t, path)
		if _, err := contents(db); errors.Is(err, ErrDamaged) != (deaths == fatalOpenings) {
			t.Errorf("after %d deaths: %v", deaths, err)
		}
		if _, err := os.Stat(path + markerSuffix); err == nil {
			t.Errorf("after %d deaths the marker stays", deaths)
		}
	}
}

func TestReadBuckets_LeavesADamagedFile(t *testing.T) {
	s, path := newSample(t), filepath.Join(t.TempDir(), "a.db")
	must(t, os.WriteFile(path, s.data, 0o600))
	if all, err := ReadBuckets(path, "pairs"); err != nil || len(all["pairs"]) != len(s.pairs) {
		t.Errorf("%d pairs of %d: %v", len(all["pairs"]), len(s.pairs), err)
	}
	if _, err := ReadBuckets(path, "other"); !errors.Is(err, ErrDamaged) {
		t.Errorf("a missing bucket: %v", err)
	}
	native.PutUint64(s.data[s.branch+pageHeader+8:], uint64(s.branch/s.page))
	must(t, os.WriteFile(path, s.data, 0o600))
	if _, err := ReadBuckets(path, "pairs"); !errors.Is(err, ErrDamaged) {
		t.Errorf("a cycle: %v", err)
	}
	if left, _ := os.ReadFile(path); !bytes.Equal(left, s.data) {
		t.Error("the file was changed")
	}
}
