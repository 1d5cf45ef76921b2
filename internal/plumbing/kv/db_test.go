package kv

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newDB returns a DB that is closed when the test ends, and its log output.
func newDB(t testing.TB, path string) (*DB, *bytes.Buffer) {
	log := &bytes.Buffer{}
	db := New(path, Options{Log: slog.New(slog.NewTextHandler(log, nil))})
	t.Cleanup(db.Close)
	return db, log
}

func contents(db *DB) (map[string]string, error) {
	all := map[string]string{}
	return all, db.Ascend(nil, func(key, value []byte) bool {
		all[string(key)] = string(value)
		return true
	})
}

func wantContents(t testing.TB, db *DB, want map[string]string) {
	t.Helper()
	if got, err := contents(db); err != nil || !maps.Equal(got, want) {
		t.Fatalf("%d pairs, want %d others: %v", len(got), len(want), err)
	}
}

// change writes n random changes to db and to its model.
func change(db *DB, model map[string]string, rnd *rand.Rand, n, deletePercent int) error {
	changes := make([]Pair, n)
	for i := range changes {
		key := fmt.Sprintf("key %04d", rnd.IntN(1500))
		if changes[i].Key = []byte(key); rnd.IntN(100) < deletePercent {
			delete(model, key)
			continue
		}
		model[key] = strings.Repeat(fmt.Sprint(rnd.IntN(10)), rnd.IntN([]int{100, 100, 100, 100, 100, 6000}[rnd.IntN(6)]))
		changes[i].Value = append([]byte{}, model[key]...)
	}
	return db.Write(changes)
}

// No state that bbolt itself produces may be reported as damage. The trees here grow, shrink and
// become empty.
func TestDB_AgreesWithAMap(t *testing.T) {
	path, model, rnd := filepath.Join(t.TempDir(), "new", "a.db"), map[string]string{}, rand.New(rand.NewPCG(1, 2))
	for round, deletePercent := range slices.Repeat([]int{0, 30, 50, 95, 100, 100}, 4) {
		db, log := newDB(t, path)
		wantContents(t, db, model)
		must(t, change(db, model, rnd, []int{3, 300, 3 * txChanges}[(round+round/6)%3], deletePercent))
		size := 0
		for key, value := range model {
			size += len(key) + len(value)
		}
		if db.Size() != int64(size) || log.Len() > 0 {
			t.Fatalf("round %d: size %d, want %d; log: %s", round, db.Size(), size, log)
		}
		db.Close()
		must(t, Check(path))
	}
}

func TestDB_Scans(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.db")
	db, _ := newDB(t, path)
	wantContents(t, db, nil)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("reading made the file: %v", err)
	}
	must(t, db.Write([]Pair{{[]byte("f"), []byte{}}, {[]byte("b"), []byte{}}, {[]byte("d"), []byte{}}}))
	for key, want := range map[string]string{"a": "bd ", "b": "bd ", "c": "df b", "d": "df b", "f": "f db", "g": " fd"} {
		var keys []byte
		two := func(from int) func(key, _ []byte) bool {
			return func(key, _ []byte) bool { keys = append(keys, key...); return len(keys) < from+2 }
		}
		must(t, db.Ascend([]byte(key), two(0)))
		keys = append(keys, ' ')
		must(t, db.Descend([]byte(key), two(len(keys))))
		if string(keys) != want {
			t.Errorf("up and down from %s: %q, want %q", key, keys, want)
		}
	}
	must(t, db.Clear())
	wantContents(t, db, nil)
	db.Close()
	if err := db.Write(nil); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("a write after Close: %v", err)
	}
}

func TestDB_FailureIsLoggedOnceAndPasses(t *testing.T) {
	db, log := newDB(t, filepath.Join(t.TempDir(), "a.db"))
	pair := []Pair{{[]byte("k"), []byte("v")}}
	must(t, db.Write(pair))
	full := errors.New("no space")
	db.o.MayWrite = func() error { return full }
	for range 3 {
		if err := db.Write(pair); !errors.Is(err, full) {
			t.Fatalf("got %v", err)
		}
		wantContents(t, db, map[string]string{"k": "v"})
	}
	full = nil
	must(t, db.Write(pair))
	if lines := strings.Split(log.String(), "\n"); len(lines) != 3 || !strings.Contains(lines[0], "no space") || !strings.Contains(lines[1], "written again") {
		t.Errorf("log: %s", log)
	}
}

func TestDB_LockedFileIsNotDamaged(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "a.db")
	first, _ := newDB(t, path)
	must(t, first.Write([]Pair{{[]byte("k"), []byte("v")}}))
	second, _ := newDB(t, path)
	if _, err := contents(second); err == nil || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "locked by another process") {
		t.Fatalf("got %v", err)
	}
	first.Close()
	wantContents(t, second, map[string]string{"k": "v"})
}

func TestDB_FileStopsGrowing(t *testing.T) {
	path, rnd := filepath.Join(t.TempDir(), "a.db"), rand.New(rand.NewPCG(3, 4))
	db, _ := newDB(t, path)
	after := func(rounds int) int64 {
		for range rounds {
			must(t, change(db, map[string]string{}, rnd, 1000, 20))
		}
		info, err := os.Stat(path)
		must(t, err)
		return info.Size()
	}
	if first, later := after(10), after(30); later > first*3/2 {
		t.Errorf("the file grew from %d to %d bytes while its content did not", first, later)
	}
}

func BenchmarkOpen(b *testing.B) {
	path := filepath.Join(b.TempDir(), "a.db")
	db, _ := newDB(b, path)
	changes := make([]Pair, 100_000)
	for i := range changes {
		changes[i] = Pair{fmt.Appendf(nil, "key %d", i), make([]byte, 200)}
	}
	must(b, db.Write(changes))
	db.Close()
	b.SetBytes(db.Size())
	for b.Loop() {
		must(b, Check(path))
	}
}
