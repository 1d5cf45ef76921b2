package timebase

import (
	"bytes"
	"errors"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/plumbing/steady"
)

const wrong = 2 * time.Hour

// machine is a Host and a Clock. Its clocks are given by their errors, and time.Now is the true time.
type machine struct {
	mu           sync.Mutex
	wall, steady time.Duration
	boot         string
	empty        bool
	inUse        bool // another node of the process has claimed the clock
	content      []byte
	failure      error
}

func (m *machine) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *machine) HasTimes() bool             { return !m.empty }
func (m *machine) Claim() bool                { return !m.inUse }
func (m *machine) Step(d time.Duration)       { m.change(func() { m.steady += d }) }
func (m *machine) ReadClock() ([]byte, error) { return m.content, m.failure }

func (m *machine) WriteClock(content []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failure == nil {
		m.content = content
	}
	return m.failure
}

func (m *machine) Read() steady.Reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now().UnixNano()
	return steady.Reading{Steady: now + int64(m.steady), Wall: now + int64(m.wall), Boot: m.boot, Uptime: time.Duration(now)}
}

func (m *machine) start(t *testing.T, node *peer.Node) *Keeper {
	m.steady = m.wall
	k, err := Open(node, m, m)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// run returns a function that kills the process, and returns the record that this leaves.
func (m *machine) run(k *Keeper) (kill func() []byte) {
	done := make(chan struct{})
	go k.Run(done)
	return func() (content []byte) {
		synctest.Wait()
		m.change(func() { content = m.content })
		close(done)
		synctest.Wait()
		return content
	}
}

// The wall clock is late, right or ahead at the first start, during the run, and at the second start.
func TestOpen_CountsNoMoreTimeThanHasPassed(t *testing.T) {
	const down = 10 * time.Minute
	errs := []time.Duration{-wrong, 0, wrong}
	for i := range 27 * 4 {
		first, during, second := errs[i%3], errs[i/3%3], errs[i/9%3]
		killed, rebooted := i/27%2 == 1, i/54 == 1
		if rebooted && second > max(first, during) {
			continue // nothing tells that from a longer downtime
		}
		synctest.Test(t, func(t *testing.T) {
			node := parttest.NewCluster(t, 1).Members[0].Node
			m := &machine{wall: first, boot: "a"}
			kill := m.run(m.start(t, node))
			m.change(func() { m.wall = during })
			if killed && rebooted {
				time.Sleep(checkInterval)
			}
			next := &machine{wall: second, boot: "a", content: kill()}
			if !killed {
				next.content = m.content
			}
			if rebooted {
				next.boot = "b"
			}
			time.Sleep(down)
			next.start(t, node)
			gained := next.steady - first
			exact := second == during && during >= first
			if gained > 0 || gained < -down-checkInterval || (exact && gained != 0) {
				t.Errorf("errors %v, %v, %v, killed %t, rebooted %t: the clock gains %v", first, during, second, killed, rebooted, gained)
			}
		})
	}
}

func TestOpen_WithoutStoredTimesKeepsTheWallClock(t *testing.T) {
	m := &machine{steady: -wrong, empty: true}
	m.content = record{Reading: m.Read()}.encode()
	m.start(t, parttest.NewCluster(t, 1).Members[0].Node)
	if m.steady != 0 {
		t.Errorf("the clock is off by %v", m.steady)
	}
}

func TestOpen_DoesNotGuessAfterAFailedRead(t *testing.T) {
	m := &machine{failure: syscall.EIO}
	if _, err := Open(nil, m, m); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
}

func TestRun_RetriesAndRefreshes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(machine)
		defer m.run(m.start(t, parttest.NewCluster(t, 1).Members[0].Node))()
		m.change(func() { m.wall, m.failure = wrong, syscall.ENOSPC })
		time.Sleep(5 * checkInterval)
		m.change(func() { m.failure = nil })
		for _, pause := range []time.Duration{2 * checkInterval, time.Hour} {
			time.Sleep(pause)
			var r record
			m.change(func() { r, _ = parseRecord(m.content) })
			if r.Skew() != wrong || time.Since(time.Unix(0, r.Steady)) > refreshInterval {
				t.Errorf("after %v the record is %+v", pause, r)
			}
		}
	})
}

func TestOpen_AfterACrashKeepsTheUptime(t *testing.T) {
	for _, boot := range []string{"same", "next"} {
		synctest.Test(t, func(t *testing.T) {
			node := parttest.NewCluster(t, 1).Members[0].Node
			m := &machine{boot: "same"}
			kill := m.run(m.start(t, node))
			time.Sleep(wrong - checkInterval)
			next := &machine{wall: -wrong, boot: boot, content: kill()}
			next.start(t, node)
			if next.steady > 0 || next.steady < -refreshInterval {
				t.Errorf("in the %s boot the clock is off by %v", boot, next.steady)
			}
		})
	}
}

func TestRecord_SurvivesAnyBit(t *testing.T) {
	want := record{steady.Reading{Steady: 1, Wall: 2, Boot: "a", Uptime: 3}, true}
	content := want.encode()
	for bit := range 8 * len(content) {
		damaged := bytes.Clone(content)
		damaged[bit/8] ^= 1 << (bit % 8)
		if got, _ := parseRecord(damaged); got != want {
			t.Fatalf("bit %d: %+v", bit, got)
		}
	}
}

func TestJoin(t *testing.T) {
	type three = [3]time.Duration
	for name, c := range map[string]struct {
		clocks, want    three
		running         int  // the number of nodes, from the first, that have started before
		empty, separate bool // the last node has no stored times; they are not from the cluster's clock
		inUse           bool
		uptime          time.Duration // of the running nodes
	}{
		"ahead":                 {clocks: three{0, 0, wrong}, running: 2},
		"late":                  {clocks: three{0, 0, -wrong}, running: 2},
		"late with own times":   {clocks: three{0, 0, -wrong}, running: 2, separate: true, want: three{0, 0, -wrong}},
		"late without times":    {clocks: three{0, 0, -wrong}, running: 2, separate: true, empty: true},
		"late, clock in use":    {clocks: three{0, 0, -wrong}, running: 2, empty: true, inUse: true, want: three{0, 0, -wrong}},
		"founder was late":      {clocks: three{-wrong, 0, 0}, running: 1, want: three{-wrong, -wrong, -wrong}},
		"one alone is ahead":    {clocks: three{wrong, 0, 0}, running: 1, want: three{wrong, 0, 0}},
		"one has kept running":  {clocks: three{0, -wrong, -wrong}, running: 1, uptime: 2 * wrong},
		"one has drifted":       {clocks: three{-wrong, 0, 0}, running: 2, want: three{-wrong, 0, 0}},
		"all start, one ahead":  {clocks: three{wrong, 0, 0}},
		"all start, empty late": {clocks: three{0, 0, -wrong}, empty: true},
		"a little ahead":        {clocks: three{0, 0, time.Millisecond}, running: 2},
		"a little late":         {clocks: three{0, 0, -maxDifference}, running: 1, want: three{0, 0, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var machines [3]machine
			var keepers [3]*Keeper
			for i, member := range parttest.NewCluster(t, 3).Members {
				m := &machines[i]
				m.wall, m.steady, m.empty = c.clocks[i], c.clocks[i], c.empty && i == 2
				m.inUse = c.inUse
				m.content = record{m.Read(), !c.separate}.encode()
				keepers[i] = m.start(t, member.Node)
				if i < c.running {
					keepers[i].joinedAt.Store(m.Read().Steady - int64(c.uptime))
				}
				keepers[i].Serve()
			}
			for i, k := range keepers {
				if i >= c.running {
					k.Join()
				}
				r, _ := parseRecord(machines[i].content)
				if machines[i].steady != c.want[i] || r.Skew() != c.clocks[i]-c.want[i] {
					t.Errorf("%s: node %d is off by %v, with the record %+v", name, i, machines[i].steady, r)
				}
			}
		})
	}
}
