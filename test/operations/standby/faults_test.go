package standby

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/cli/standby"
	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/internal/proxy"
	"amqpd/test/internal/system"
)

// readAll reads every point of the directory, which verifies it.
func readAll(t *testing.T, s *points.Standby) {
	t.Helper()
	d, err := standby.Open(s.Dir)
	must.OK(t, err)
	defer d.Close()
	must.Equal(t, len(d.Damaged), 0)
	for _, p := range d.Points() {
		s.Read(p)
	}
}

// The primary changes enough for rounds, folds and removals to be under way when the standby is killed.
func TestKilled_AtRandomMoments(t *testing.T) {
	t.Parallel()
	random, n := testseed.New(), amqpd.Start(t)
	fill(t, n, "backlog", nil, "b", 2000, 1000)
	s := points.Start(t, amqpd, points.URL(n), "--keep=1s")
	for i := range 25 {
		fill(t, n, "busy", nil, fmt.Sprint(i), 1500, 1000)
		time.Sleep(time.Duration(random.IntN(200)) * time.Millisecond)
		s.Kill()
		if _, err := os.Stat(s.Dir); err == nil {
			readAll(t, s)
		}
		purge(n, "busy")
		s.Restart(points.URL(n))
	}
	s.Equals(n)
	if strings.Contains(s.Log(), "level=ERROR") {
		t.Error("a kill has cost a point")
	}
}

// A limit on the size of files makes the standby's writes fail as a full disk does, and needs no mount.
func TestFullDisk_LeavesEarlierPointsWhole(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "q", nil, "first", 10, 10)
	s := points.Start(t, amqpd, points.URL(n))
	before := s.Take()
	system.Limit(t, s.Pid(), syscall.RLIMIT_FSIZE, 50_000)
	fill(t, n, "q", nil, "large", 1, 200_000)
	must.Eventually(t, "the standby reports the failed write", func() bool { return strings.Contains(s.Status().RoundError, "file too large") })
	must.Equal(t, s.Status().Point.Number, before.Number)
	readAll(t, s)
	purge(n, "q") // now the round fits
	s.Equals(n)
}

// cutter cuts the connections of a proxy whenever they have carried a number of bytes.
type cutter struct {
	proxy   *proxy.Proxy
	every   atomic.Int64
	carried atomic.Int64
	cuts    atomic.Int64
}

func (c *cutter) Write(p []byte) (int, error) {
	if every := c.every.Load(); every > 0 && c.carried.Add(int64(len(p))) > every {
		c.carried.Store(0)
		c.cuts.Add(1)
		c.proxy.Cut()
	}
	return len(p), nil
}

func TestCutAnswer_LeavesEarlierPointsWhole(t *testing.T) {
	t.Parallel()
	n, link := amqpd.Start(t), new(cutter)
	link.proxy = proxy.Options{Tap: link}.New(t, n.HTTP)
	fill(t, n, "q", nil, "first", 10, 10)
	s := points.Start(t, amqpd, "http://guest:guest@"+link.proxy.Addr)
	before := s.Take()
	link.every.Store(1_500_000)
	fill(t, n, "q", nil, "large", 1, 4_000_000)
	must.Eventually(t, "three answers are cut", func() bool { return link.cuts.Load() >= 3 })
	must.Equal(t, s.Status().Point.Number, before.Number)
	readAll(t, s)
	link.every.Store(0)
	s.Equals(n)
}

func TestDamagedFile_IsNamedAndCopiedAnew(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(data []byte) []byte{
		"a block":   func(data []byte) []byte { data[len(data)/2] ^= 1; return data },
		"the index": func(data []byte) []byte { data[len(data)-20] ^= 1; return data },
		"the head":  func(data []byte) []byte { data[15] ^= 2; return data },
		"cut":       func(data []byte) []byte { return data[:len(data)/2] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := amqpd.Start(t)
			fill(t, n, "q", nil, "first", 10, 10)
			s := points.Start(t, amqpd, points.URL(n))
			first := s.Take()
			fill(t, n, "q", nil, "second", 1, 10_000)
			second := s.Take()
			fill(t, n, "q", nil, "third", 10, 10)
			s.Take()
			if name != "a block" {
				s.Kill()
			}
			path := filepath.Join(s.Dir, fmt.Sprintf("%012d.round", second.Number))
			data, err := os.ReadFile(path)
			must.OK(t, err)
			must.OK(t, os.WriteFile(path, damage(data), 0o600))
			if name != "a block" {
				says(t, run(t, 0, "restore", s.Dir, "--check"), "the file is damaged", "10 messages")
				s.Restart(points.URL(n))
			}
			must.Eventually(t, "the standby names the lost points", func() bool { return strings.Contains(s.Status().Lost, "has cost") })
			s.Equals(n)
			must.Equal(t, len(s.Read(first)["queue 'q' in vhost '/'"]), 10)
			must.Equal(t, len(files(s, "*.damaged")), 1)
		})
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	n, identity := amqpd.Start(t), certs.Loopback(t)
	fill(t, n, "q", nil, "m", 10, 10)
	url := "https://guest:guest@" + proxy.Options{TLS: identity.Config()}.New(t, n.HTTP).Addr
	s := points.Start(t, amqpd, url)
	must.Eventually(t, "the certificate is refused", func() bool { return strings.Contains(s.Status().RoundError, "certificate") })
	s.Restart(url + "?cacertfile=" + identity.File)
	s.Equals(n)
}
