package memory

import (
	"io/fs"
	"runtime"
	"syscall"
	"testing"
	"testing/fstest"
)

// machine returns the files of a simulated machine with 1 GiB of memory.
func machine(files map[string]string) fs.FS {
	root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:        1048576 kB\nMemFree:          10 kB\n")}}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

type exhaustedFS struct{}

func (exhaustedFS) Open(string) (fs.File, error) { return nil, syscall.EMFILE }

func TestTotal_FollowsTheLimitButNotAFailedRead(t *testing.T) {
	var c totalCache
	c.update(machine(nil))
	lowered := c.update(machine(map[string]string{"sys/fs/cgroup/memory.max": "4096\n"}))
	failed := c.update(exhaustedFS{})
	if lowered != 4096 || failed != 4096 {
		t.Errorf("the total is %d after it was lowered to 4096, and then %d without descriptors", lowered, failed)
	}
}

func TestTotal(t *testing.T) {
	const gib = 1 << 30
	for _, test := range []struct {
		name  string
		files map[string]string
		want  uint64
	}{
		{"no control groups", nil, gib},
		{"version 2, own group", map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "536870912\n"}, gib / 2},
		{"version 2, group around it is tighter", map[string]string{
			"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "268435456\n"}, gib / 4},
		{"version 2, container sees its group as the root", map[string]string{
			"proc/self/cgroup": "0::/docker/1234\n", "sys/fs/cgroup/memory.max": "268435456\n"}, gib / 4},
		{"version 2, slowed down before it is full", map[string]string{
			"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "536870912\n", "sys/fs/cgroup/a/memory.high": "268435456\n"}, gib / 4},
		{"version 2, group around it is slowed down", map[string]string{
			"proc/self/cgroup": "0::/a/b/c\n", "sys/fs/cgroup/a/b/c/memory.max": "536870912\n", "sys/fs/cgroup/a/b/c/memory.high": "max\n",
			"sys/fs/cgroup/a/memory.high": "268435456\n"}, gib / 4},
		{"version 1", map[string]string{
			"proc/self/cgroup": "9:cpu,memory:/a\n1:name=systemd:/\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes": "268435456\n"}, gib / 4},
		{"version 1, none", map[string]string{
			"proc/self/cgroup": "9:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, gib},
		{"version 1, a group around the container", map[string]string{
			"proc/self/cgroup": "9:memory:/pod/c\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat": "cache 5\nhierarchical_memory_limit 268435456\nhierarchical_memsw_limit 5\n"}, gib / 4},
		{"version 1 beside version 2", map[string]string{
			"proc/self/cgroup": "4:memory:/a\n0::/\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes": "268435456\n"}, gib / 4},
		{"limit above the machine's", map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "8589934592\n"}, gib},
		{"garbage", map[string]string{
			"proc/self/cgroup": "nonsense\n0::\n", "sys/fs/cgroup/memory.max": "??", "sys/fs/cgroup/memory.high": ""}, gib},
	} {
		t.Run(test.name, func(t *testing.T) {
			if got := total(machine(test.files)); got != test.want {
				t.Errorf("%d; want %d", got, test.want)
			}
		})
	}
}

func TestTotal_WithoutProc(t *testing.T) {
	if runtime.GOOS != "linux" && runtime.GOOS != "darwin" {
		t.Skip("the size of the memory is unknown on this system")
	}
	if got := total(fstest.MapFS{}); got < 64<<20 || got < Total() {
		t.Errorf("the machine has %d bytes, and this process may use %d", got, Total())
	}
	if got := total(fstest.MapFS{"sys/fs/cgroup/memory.max": {Data: []byte("1000")}}); got != 1000 {
		t.Errorf("a container of 1000 bytes has %d", got)
	}
}
