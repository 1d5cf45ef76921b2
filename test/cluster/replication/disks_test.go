package replication

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// diskSize is the size of each node's disk. It has room for the backlog that builds up while a node is
// down.
const diskSize = 2 << 30

// newDisk mounts a separate file system for one node, so that the test can fill it, and returns the
// mount point. It returns an error if the process lacks the privileges.
func newDisk(t testing.TB) (dir string, err error) {
	t.Helper()
	image := filepath.Join(t.TempDir(), "disk")
	dir = t.TempDir()
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, diskSize); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][]string{{"mkfs.ext4", "-q", "-F", "-m", "0", image}, {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w: %s", c[0], err, out)
		}
	}
	t.Cleanup(func() {
		// Unmount lazily: a process started meanwhile in its own mount namespace may still hold this
		// mount.
		if out, err := exec.Command("umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return dir, nil
}

// wipe deletes the data directory of a stopped node, which gives the node a new identity.
func (s *scenario) wipe(i int) {
	s.t.Helper()
	if err := os.RemoveAll(s.data[i]); err != nil {
		s.t.Fatal(err)
	}
}

// restore backs up node i and lets the load continue for a while. Then it kills all nodes and restarts
// them, node i from its backup.
func (s *scenario) restore(i, _ int) {
	s.t.Helper()
	backup := s.t.TempDir()
	defer os.RemoveAll(backup)
	s.Nodes[i].Stop()
	node.CopyData(s.t, s.data[i], backup)
	s.Nodes[i].Restart()
	s.awaitInSync(len(s.Nodes), s.queues()...)
	for _, q := range s.load.queues { // make the restored node the leader, the worst case
		s.ask(http.MethodPost, "/api/queues/%2F/"+q+"/actions", `{"action":"lead","node":"`+s.Nodes[i].Name()+`"}`)
		s.load.progress(q)
	}
	// The nodes fail together, node i not after another. If two of them took over from the first, that one and the restored
	// node could continue without the third, which sets its messages aside; see TestRestored_MajorityWithAStaleNode.
	for k := range s.Nodes {
		must.OK(s.t, syscall.Kill(s.Nodes[(i+k)%len(s.Nodes)].Pid(), syscall.SIGSTOP))
	}
	for _, n := range s.Nodes {
		n.Kill()
	}
	node.CopyData(s.t, backup, s.data[i])
	node.KillAll(s.Nodes)
}

// corruptStore corrupts bytes in the message store of a stopped node, both in queued messages and at
// random offsets.
func corruptStore(t testing.TB, data string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(data, "log", "*.log"))
	if err != nil || len(files) == 0 {
		t.Fatalf("the node has no log: %v", err)
	}
	waiting := 0
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var places []int
		for from := 0; from < len(text) && len(places) < 20; from += 50 * keptSize {
			at := bytes.Index(text[from:], []byte(keptMark))
			if at < 0 {
				break
			}
			from += at
			places = append(places, from)
		}
		waiting += len(places)
		if used := len(bytes.TrimRight(text, "\x00")); used > 0 {
			for range 4 {
				places = append(places, chance.IntN(used))
			}
		}
		for _, at := range places {
			text[at] ^= 0x55
		}
		if err := os.WriteFile(name, text, 0); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("damaged %d queued messages, and random bytes in %d files", waiting, len(files))
}

// fill keeps the disk of node i full for the duration last.
func (s *scenario) fill(i int, last time.Duration) {
	s.t.Helper()
	name := filepath.Join(filepath.Dir(s.data[i]), "full")
	f, err := os.Create(name)
	if err != nil {
		s.t.Fatal(err)
	}
	var space syscall.Statfs_t
	for step := int64(64 << 20); step >= 4096; {
		if err := syscall.Fstatfs(int(f.Fd()), &space); err != nil {
			s.t.Fatal(err)
		}
		end, err := f.Seek(0, 2)
		if err != nil {
			s.t.Fatal(err)
		}
		if system.Allocate(f, end, step) != nil {
			step /= 2
		}
	}
	time.Sleep(last)
	if err := f.Close(); err != nil {
		s.t.Fatal(err)
	}
	if err := os.Remove(name); err != nil {
		s.t.Fatal(err)
	}
}
