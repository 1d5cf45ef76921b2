package store

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/plumbing/disk"
)

// pairsOf reads a directory's definitions table the way Open does.
func pairsOf(t testing.TB, fsys disk.FS, dir string, upTo LSN) (map[string]string, error) {
	t.Helper()
	d := definitions{table: newDefinitionsTable(fsys, dir)}
	if err := d.table.read(upTo); err != nil {
		return nil, err
	}
	pairs, last := map[string]string{}, ""
	err := d.each(func(key string, value []byte) error {
		if key <= last && len(pairs) > 0 {
			t.Errorf("%q comes after %q", key, last)
		}
		pairs[key], last = string(value), key
		return nil
	})
	return pairs, err
}

// TestDefinitionsTable folds random changes and rereads the table after each fold, also with one of
// the two files damaged.
func TestDefinitionsTable(t *testing.T) {
	fsys, rnd := disk.NewMemoryFS(), rand.New(rand.NewPCG(1, 2))
	table := newDefinitionsTable(fsys, "data")
	want := map[string]string{}
	for reach := LSN(1); reach <= 200; reach++ {
		changes := map[string][]byte{}
		for range rnd.IntN(50) {
			key := fmt.Sprint("key", rnd.IntN(400))
			if changes[key] = nil; rnd.IntN(3) > 0 {
				changes[key] = fmt.Appendf(nil, "%*d", rnd.IntN(1000), reach)
			}
		}
		var cs []Change
		for _, key := range slices.Sorted(maps.Keys(changes)) {
			cs = append(cs, Change{key, changes[key]})
			if want[key] = string(changes[key]); changes[key] == nil {
				delete(want, key)
			}
		}
		if err := table.apply(cs, reach); err != nil {
			t.Fatal(err)
		}
		if reach%10 == 0 {
			name := table.files[rnd.IntN(2)].name
			fsys.Edit(filepath.Join("data", name), func(p []byte) []byte { p[rnd.IntN(len(p))] ^= 1; return p })
			if table = newDefinitionsTable(fsys, "data"); table.read(reach) != nil || table.intact() {
				t.Fatalf("a changed byte in %s: %v", name, table.files)
			}
		}
		if got, err := pairsOf(t, fsys, "data", reach); err != nil || !maps.Equal(got, want) {
			t.Fatalf("up to %d: %d pairs, not %d: %v", reach, len(got), len(want), err)
		}
	}
	if runs := len(table.files[0].runs); runs == 1 || runs > maxRuns {
		t.Errorf("%d runs", runs)
	}
}

// TestRepairTakesBothTables checks that a definition is lost only if it is damaged in both files.
func TestRepairTakesBothTables(t *testing.T) {
	o := testOptions(t, t.TempDir())
	s := open(t, o)
	var cs []Change
	for i := range 2000 {
		cs = append(cs, Change{fmt.Sprintf("key%05d", i), []byte(strings.Repeat("v", 100))})
	}
	s.WriteDefinitions(cs)
	closeStore(t, s)
	for i, name := range []string{definitionsName, definitionsCopy} {
		path := filepath.Join(o.Dir, name)
		p, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		clear(p[40_000+100_000*i:][:4096])
		if err := os.WriteFile(path, p, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "amqpd check --repair") {
		t.Errorf("open: %v", err)
	}
	if err := repairDir(Options{Dir: o.Dir}, t.Output()); err != nil {
		t.Fatal(err)
	}
	s = open(t, o)
	n := 0
	if err := s.Definitions(func(string, []byte) error { n++; return nil }); err != nil || n != len(cs) {
		t.Errorf("%d definitions of %d: %v", n, len(cs), err)
	}
}

// TestBoltIsReadOnce checks that a format 1 definitions.db yields the same pairs as its copy, and that
// no damage to it crashes the process.
func TestBoltIsReadOnce(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	for _, how := range []string{"stopped", "crashed"} {
		dir := t.TempDir()
		unpack(t, filepath.Join("testdata", "format-1-"+how+".tar.gz"), dir)
		own, copied := filepath.Join(dir, definitionsName), filepath.Join(dir, definitionsCopy)
		bolt, err := os.ReadFile(own)
		if err != nil {
			t.Fatal(err)
		}
		upgraded := func() (map[string]string, error) {
			if err := definitionsInBlocks(disk.SystemFS{}, dir); errors.Is(err, ErrCorrupt) {
				return nil, err
			} else if err != nil {
				t.Fatal(err)
			}
			return pairsOf(t, disk.SystemFS{}, dir, everything)
		}
		want, err := upgraded()
		if err != nil || len(want) == 0 {
			t.Fatalf("%d pairs: %v", len(want), err)
		}
		whole := 0
		for i := range 100 {
			p := slices.Clone(bolt)
			if i > 0 {
				at := rnd.IntN(8) * 4096
				for range 1 + rnd.IntN(100) {
					p[at+rnd.IntN(min(4096, len(p)-at))] = byte(rnd.Uint32())
				}
			}
			if i%20 == 19 {
				p = p[:rnd.IntN(len(p))]
			}
			if err := os.Remove(copied); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(own, p, 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := upgraded(); err == nil && maps.Equal(got, want) {
				whole++
			} else if i == 0 {
				t.Errorf("%s: without its copy %d pairs, not %d: %v", how, len(got), len(want), err)
			}
			if err := os.WriteFile(copied, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		t.Logf("%s: %d of 100 damaged files still had every pair", how, whole)
	}
}

// If the definitions file of format 1 is damaged, Open names it and leaves the directory unchanged, so
// that the file can be restored from a backup. Only Repair sets it aside.
func TestDamagedBoltIsRefused(t *testing.T) {
	o := testOptions(t, t.TempDir())
	unpack(t, filepath.Join("testdata", "format-1-stopped.tar.gz"), o.Dir)
	path := filepath.Join(o.Dir, definitionsName)
	bolt, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	clear(bolt[2*4096:])
	if err := errors.Join(os.WriteFile(path, bolt, 0o600), os.RemoveAll(filepath.Join(o.Dir, definitionsCopy))); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(o); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "definitions.db is damaged and has no intact copy") {
		t.Fatalf("open: %v", err)
	}
	left, _ := os.ReadFile(path)
	if own, err := readFormat(disk.SystemFS{}, o.Dir); err != nil || own.format != 1 || !slices.Equal(left, bolt) {
		t.Errorf("the directory was changed: format %d, %v", own.format, err)
	}
	if err := checkDir(Options{Dir: o.Dir}, t.Output()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("check: %v", err)
	}
	if err := repairDir(Options{Dir: o.Dir}, t.Output()); err != nil {
		t.Fatal(err)
	}
	if kept, _ := filepath.Glob(filepath.Join(o.Dir, DamagedDir, "*", definitionsName)); len(kept) != 1 {
		t.Errorf("the repair kept %v", kept)
	}
	open(t, o)
}

// TestRepairTakesTheLatest damages the latest value in both files. Repair must take it from the log
// rather than use the older value in the files.
func TestRepairTakesTheLatest(t *testing.T) {
	o := testOptions(t, t.TempDir())
	for i, cs := range [][]Change{{{"changed", []byte("old")}, {"deleted", []byte("old")}}, {{"changed", []byte("new")}, {"deleted", nil}}} {
		s := open(t, o)
		s.Recovered(1)
		s.RecoveryDone()
		s.WriteDefinitions(cs)
		s.Enqueue(1, []Entry{{Seq: uint64(i), Pos: s.PutDurable(nil, nil, nil)}}) // keeps the segment from being reclaimed
		closeStore(t, s)
	}
	for _, name := range []string{definitionsName, definitionsCopy} {
		path := filepath.Join(o.Dir, name)
		p, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		at := strings.LastIndex(string(p), "new")
		if at < 0 {
			t.Fatalf("%s has no second run", name)
		}
		p[at] ^= 1
		if err := os.WriteFile(path, p, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := repairDir(Options{Dir: o.Dir}, t.Output()); err != nil {
		t.Fatal(err)
	}
	pairs := ""
	if err := open(t, o).Definitions(func(k string, v []byte) error { pairs += k + "=" + string(v) + " "; return nil }); err != nil {
		t.Fatal(err)
	}
	if pairs != "changed=new " {
		t.Errorf("definitions are %q", pairs)
	}
}

// TestSalvageTakesTheRunThatReachesFurther checks that the run with the higher LSN wins, even if its
// offset is lower than that of an older run in the other file.
func TestSalvageTakesTheRunThatReachesFurther(t *testing.T) {
	fsys := disk.NewMemoryFS()
	write := func(name string, reach LSN, cs ...Change) {
		t.Helper()
		table := newDefinitionsTable(fsys, "data")
		for i := range table.files {
			if f := &table.files[i]; f.name == name {
				if err := table.extend(f, cs, reach); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	write(definitionsName, 20, Change{"key", []byte("new")})
	write(definitionsCopy, 10, Change{"before", make([]byte, 1000)}, Change{"key", []byte("old")})
	found := map[string]salvaged{}
	for _, name := range []string{definitionsName, definitionsCopy} {
		if _, err := salvageFile(fsys, filepath.Join("data", name), found); err != nil {
			t.Fatal(err)
		}
	}
	if got := string(found["key"].value); got != "new" {
		t.Errorf("got %s", got)
	}
}
