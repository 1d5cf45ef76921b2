package ctl

import (
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"
)

// shutdown must not wait for a node that has exited, but that its parent has not collected.
func TestAlive_NotAZombie(t *testing.T) {
	if !alive(os.Getpid()) {
		t.Error("a running process does not count as alive")
	}
	child := exec.Command("true")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = child.Wait() }()
	for deadline := time.Now().Add(time.Minute); alive(child.Process.Pid); runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("a process that has exited counts as alive")
		}
	}
}
