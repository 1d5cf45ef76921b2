package procstat

import (
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/memory"
	"amqpd/store"
)

// Cache caches the operating system's statistics about the process.
// L describes a link to another node.
type Cache[L any] struct {
	mu   sync.Mutex
	at   time.Time // guarded by mu: when last was read
	last Reading[L]

	// The last listing of the descriptors, without those of clients. Guarded by mu.
	listAgain      time.Time
	listedAt       time.Time
	files, sockets int
}

// Reading is one set of statistics. A value that this system does not provide is 0.
type Reading[L any] struct {
	Resident, DiskFree uint64 // bytes
	FilesTotal         int
	Links              []L
	DamagedFiles       int // set aside in the data directory
	DamagedBytes       int64
}

// readingInterval is how long a reading is cached.
const readingInterval = time.Second

// listingRest is how much longer the descriptors are not listed for each of them. Listing one takes about 4 µs.
const listingRest = 2 * time.Millisecond

// OpenFiles returns the number of open files, and of the sockets among them, given the current number of clients' sockets.
func (m *Cache[L]) OpenFiles(clients int) (files, sockets int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); now.After(m.listAgain) && !m.recount(now, clients) {
		if files, sockets = descriptors("/proc/self/fd"); files == 0 {
			return 0, 0
		}
		m.files, m.sockets = max(files-clients, 0), max(sockets-clients, 0)
		m.listedAt = now
		m.listAgain = now.Add(max(readingInterval, time.Duration(files)*listingRest))
	}
	return m.files + clients, m.sockets + clients
}

// recount updates the number of files without a listing, and reports whether that will do: the last one is under a minute
// old, and at most 1 % off. From Linux 6.2 on, the number is the size of their directory. REQUIRES mu.
func (m *Cache[L]) recount(now time.Time, clients int) bool {
	info, err := os.Stat("/proc/self/fd")
	if err != nil || now.Sub(m.listedAt) >= time.Minute {
		return false
	}
	files := int(info.Size())
	change := files - clients - m.files
	if 100*max(change, -change) > files {
		return false
	}
	m.files = max(m.files+change, m.sockets)
	return true
}

// Read returns a reading that is at most readingInterval old.
func (m *Cache[L]) Read(dataDir string, links func() []L) Reading[L] {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); m.at.IsZero() || now.Sub(m.at) > readingInterval {
		m.at, m.last = now, readProcess[L](dataDir)
		m.last.Links = links()
	}
	return m.last
}

func readProcess[L any](dataDir string) (f Reading[L]) {
	f.Resident, _ = memory.Resident()             // 0 if it cannot be read
	f.DiskFree, _ = disk.SystemFS{}.Free(dataDir) // likewise
	f.FilesTotal = DescriptorLimit()
	f.DamagedFiles, f.DamagedBytes = CountDamaged(dataDir)
	return f
}

// DescriptorLimit returns the process's file descriptor limit, or 0 if it is unknown.
func DescriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int(min(limit.Cur, 1<<31-1))
}

// MaxSockets returns the share of the descriptor limit that connections may use.
func MaxSockets(files int) int { return files * 9 / 10 }

// descriptors counts the process's open files, and the sockets among them.
func descriptors(dir string) (files, sockets int) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, 0
	}
	for _, e := range entries {
		if to, err := os.Readlink(dir + "/" + e.Name()); err == nil && strings.HasPrefix(to, "socket:") {
			sockets++
		}
	}
	return len(entries) - 1, sockets // minus the descriptor used for the listing
}

// CountDamaged counts the files that were set aside, as far as they can be listed.
func CountDamaged(dataDir string) (files int, bytes int64) {
	_ = store.EachSetAside(os.DirFS(dataDir), func(_ string, size int64) error {
		files, bytes = files+1, bytes+size
		return nil
	})
	return files, bytes
}
