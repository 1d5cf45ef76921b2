package scale

import (
	"testing"
	"time"
)

// TestHistoryCost measures a node's CPU time, writes and memory while none, some or all of its queues
// are active, and how long it takes to stop and start with their history. Set AMQPD_BINARY to compare
// with a release.
func TestHistoryCost(t *testing.T) {
	s := sizes(t)
	if !s.long() {
		t.Skip("it is a measurement; make scale runs it")
	}
	n := amqpd.Start(t, "--memory-limit", "4GB")
	(&client{t: t, n: n}).declare(0, s.queues)
	time.Sleep(5 * time.Second) // let the import's writes finish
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
	t.Logf("the stop takes %v, the start %v of CPU time; %d MB on disk", stopped.Round(time.Millisecond), n.CPU(), n.DiskUsage()/1e6)
	n.Stop()
}
