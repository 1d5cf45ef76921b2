package scale

import (
	"testing"
	"time"
)

// TestHistoryCost measures what a node spends while few or all of its queues change, and how long it
// takes to stop and start with their history. AMQPD_BINARY may name a release to compare with.
func TestHistoryCost(t *testing.T) {
	s := sizes(t)
	if !s.long() {
		t.Skip("it is a measurement; make scale runs it")
	}
	n := amqpd.Start(t, "--memory-limit", "4GB")
	(&client{t: t, n: n}).declare(0, s.queues)
	time.Sleep(5 * time.Second) // the import's own writes
	for _, active := range []int{0, s.active, s.queues} {
		stop := startActivity(t, n, active)
		cpu, written := n.CPU(), n.Written()
		time.Sleep(s.window)
		t.Logf("%d queues get a message a second: %.1f %% of a core, %.0f kB/s written, %d MB resident", active,
			100*(n.CPU()-cpu).Seconds()/s.window.Seconds(), float64(n.Written()-written)/1e3/s.window.Seconds(), n.RSS()/1e6)
		stop()
	}
	begin := time.Now()
	n.Stop()
	stopped := time.Since(begin)
	n.Restart()
	t.Logf("the stop takes %v, the start %v of processor time; %d MB on disk", stopped.Round(time.Millisecond), n.CPU(), n.DiskUsage()/1e6)
	n.Stop()
}
