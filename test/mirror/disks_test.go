package mirror

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"amqpd/test/node"
)

// diskSize is that of a node's own disk. It has room for what is waiting while a node is away.
const diskSize = 2 << 30

// newDisk makes a file system for one node, so that it can be filled, and returns where it is. An error
// says that this process may not.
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
		// A process that began meanwhile with mounts of its own may still have this one.
		if out, err := exec.Command("umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return dir, nil
}

// wipe empties the data directory of a node that is down: it is another node then.
func (s *siege) wipe(i int) {
	s.t.Helper()
	if err := os.RemoveAll(s.data[i]); err != nil {
		s.t.Fatal(err)
	}
}

// restore makes a backup of a node and has all go on for a while. Then all are killed, and that node
// starts from its backup.
func (s *siege) restore(i, _ int) {
	s.t.Helper()
	backup := s.t.TempDir()
	defer os.RemoveAll(backup)
	s.nodes[i].Stop()
	node.CopyData(s.t, s.data[i], backup)
	s.nodes[i].Restart()
	s.whole(len(s.nodes), s.queues()...)
	for _, q := range s.load.queues { // so that the others would follow what it has
		s.ask(http.MethodPost, "/api/queues/%2F/"+q+"/actions", `{"action":"lead","node":"`+s.nodes[i].Name()+`"}`)
		s.load.ledger.progress(q)
	}
	for _, n := range s.nodes {
		n.Kill()
	}
	node.CopyData(s.t, backup, s.data[i])
	node.KillAll(s.nodes)
}

// harm flips bytes in the log of a node that is down: in messages that are waiting, and anywhere.
func harm(t testing.TB, data string) {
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
				places = append(places, rand.IntN(used))
			}
		}
		for _, at := range places {
			text[at] ^= 0x55
		}
		if err := os.WriteFile(name, text, 0); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d messages that are waiting are damaged, and more in %d files", waiting, len(files))
}

// fill leaves no space on the disk of a node for a while.
func (s *siege) fill(i int, last time.Duration) {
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
		if syscall.Fallocate(int(f.Fd()), 0, end, step) != nil {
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
