package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPIDFile(t *testing.T) {
	f := pidFile{path: filepath.Join(t.TempDir(), "run", "mq.pid")}
	expect := func(when, want string) {
		t.Helper()
		if text, _ := os.ReadFile(f.path); string(text) != want {
			t.Errorf("%s the file holds %q, want %q", when, text, want)
		}
	}
	write := func() {
		t.Helper()
		if err := f.write(); err != nil {
			t.Fatal(err)
		}
		expect("during a run", ownPID())
	}
	write()
	f.giveBack()
	expect("after a failed first start", ownPID())
	f.remove()
	expect("after a clean stop", "")

	if err := os.WriteFile(f.path, []byte("1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	write()
	f.giveBack()
	expect("after a failed start beside another node", "1\n")
	f.remove()
	expect("after the stop of another node", "1\n")
}
