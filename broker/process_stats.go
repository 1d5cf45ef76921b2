package broker

import (
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"amqpd/disk"
	"amqpd/memory"
)

// processStats is what the system says of the process, asked for views.
type processStats struct {
	mu   sync.Mutex
	at   time.Time // guarded by mu: when last was read
	last processFigures
}

// processFigures is one reading; 0 for what cannot be read on this system.
type processFigures struct {
	resident, diskFree         uint64 // bytes
	files, filesTotal, sockets int
	links                      []Link
	setAside                   SetAside
}

// figuresInterval is how old a reading may be: listing 10,000 descriptors is not
// for every request.
const figuresInterval = time.Second

// read returns a reading that is not older than figuresInterval.
func (m *processStats) read(dataDir string, links func() []Link) processFigures {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := time.Now(); m.at.IsZero() || now.Sub(m.at) > figuresInterval {
		m.at, m.last = now, readFigures(dataDir)
		m.last.links = links()
	}
	return m.last
}

func readFigures(dataDir string) (f processFigures) {
	f.resident, _ = memory.Resident()             // 0 if it cannot be read
	f.diskFree, _ = disk.SystemFS{}.Free(dataDir) // likewise
	f.filesTotal = descriptorLimit()
	f.files, f.sockets = descriptors("/proc/self/fd")
	f.setAside = setAside(dataDir)
	return f
}

// descriptorLimit is how many file descriptors the process may have, 0 if that is not known.
func descriptorLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int(min(limit.Cur, 1<<31-1))
}

// socketsMost is how many of the descriptors connections may take.
func socketsMost(files int) int { return files * 9 / 10 }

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
	return len(entries) - 1, sockets // without the one that lists them
}
