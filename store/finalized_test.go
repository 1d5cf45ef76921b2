package store

import (
	"testing"

	"amqpd/internal/plumbing/rollback"
)

// Only a record that names the last release counts, and a change of the format keeps it.
func TestFinalized_IsKeptForOneRelease(t *testing.T) {
	o := testOptions(t, t.TempDir())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s := open(t, o)
	if !s.Finalized() {
		t.Error("a new directory is not finalized")
	}
	if format := formatOf(t, s); format != rollback.Format || s.HasLatestFormat() {
		t.Errorf("a new directory has format %d, so its node could not go back with a held cluster", format)
	}
	must(s.Finalize())
	if format := formatOf(t, s); format != len(formats) {
		t.Errorf("after Finalize, a new directory has format %d", format)
	}
	fsys := s.o.FS
	for _, past := range []string{"", "0.1.0"} {
		closeStore(t, s)
		must(writeFormat(fsys, o.Dir, identity{format: 2, node: "n", past: past}))
		s = open(t, o)
		if s.Finalized() {
			t.Errorf("a directory past %q is finalized", past)
		}
		must(s.Finalize())
		must(s.UseStreams())
		closeStore(t, s)
		s = open(t, o)
		if !s.Finalized() || !s.HasLatestFormat() || s.Node() != "n" || formatOf(t, s) != len(formats) {
			t.Errorf("after Finalize: finalized %t, node %q, format %d", s.Finalized(), s.Node(), formatOf(t, s))
		}
	}
	closeStore(t, s)
}
