package pressure

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const (
	container   = 256 * node.MB
	memoryLimit = "--memory-limit=154MiB" // 60 % of it
)

// run is the state of one seed.
type run struct {
	t       *testing.T
	r       *rand.Rand
	size    int  // of the volume, in bytes
	limited bool // the first node really has such a volume
	nodes   []*node.Node
	admin   *amqp.Channel

	flows    []*flow
	retained int
}

func TestMixedTraffic(t *testing.T) {
	first := node.Setting(t, "PRESSURE_FIRST", 2)
	for seed := first; seed < first+node.Setting(t, "PRESSURE_SEEDS", 2); seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			s := start(t, seed)
			s.traffic()
			s.checkDisk()
			if s.limited {
				s.diskAlarm()
				s.checkDisk()
			}
			s.memoryAlarm()
			s.checkLedger()
			for _, n := range s.nodes {
				checkPeak(t, n)
			}
		})
	}
}

func checkPeak(t *testing.T, n *node.Node) {
	if !system.HasProc {
		t.Log("without /proc, the peak of resident memory is not checked")
		return
	}
	t.Logf("peak of resident memory: %d MiB", n.Peak()/node.MB)
	if n.Peak() >= container {
		t.Error("the container would have been killed")
	}
}

func start(t *testing.T, seed uint64) *run {
	s := &run{t: t, r: rand.New(rand.NewPCG(seed, 0)), size: int(node.Setting(t, "PRESSURE_MB", 200)) * 1e6, limited: true}
	flags, volume := []string{memoryLimit}, os.Getenv("PRESSURE_VOLUME")
	if volume == "" {
		volume = t.TempDir()
		s.limited = exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprint("size=", s.size), "amqpd-test", volume).Run() == nil
		t.Cleanup(func() { _ = exec.Command("umount", "-l", volume).Run() })
	}
	if !s.limited {
		t.Log("no volume can be mounted, so the disk alarm is left out")
		flags = append(flags, fmt.Sprint("--segment-size=", s.segmentSize()))
	} else if seed%4 == 3 {
		flags = append(flags, "--disk-free-limit=0") // the disk fills up completely
	}
	data := volume + "/data"
	t.Cleanup(func() { _ = os.RemoveAll(data) })
	if seed%3 != 0 {
		s.nodes = []*node.Node{amqpd.StartAt(t, data, flags...)}
	} else {
		c := amqpd.NewCluster(t, node.Loopback(3), flags...)
		for _, dir := range []string{data, t.TempDir(), t.TempDir()} {
			c.Add(dir, "--cluster-expect", "3").Launch()
		}
		for _, n := range c.Nodes {
			n.AwaitReady()
		}
		s.nodes = c.Nodes
	}
	s.admin = s.nodes[0].Channel()
	return s
}

// segmentSize returns the size that a node chooses for the volume.
func (s *run) segmentSize() int {
	size := 64 * node.MB
	for 16*size > s.size {
		size /= 2
	}
	return size
}

func (s *run) anyNode() *node.Node { return s.nodes[s.r.IntN(len(s.nodes))] }

// publishers runs n clients that publish what next returns, until it returns false. The result reports
// whether they have finished.
func (s *run) publishers(n int, next func(i int) (planned, bool)) (finished func() error) {
	var taken, running atomic.Int64
	failures := make(chan error, n)
	channels := map[*amqp.Channel]string{} // with their nodes' addresses
	for range n {
		at := s.anyNode()
		ch := at.Channel()
		must.OK(s.t, ch.Confirm(false))
		channels[ch] = at.Addr
	}
	running.Store(int64(n))
	for ch, addr := range channels {
		go func() {
			for m, more := next(int(taken.Add(1) - 1)); more; m, more = next(int(taken.Add(1) - 1)) {
				if err := m.publish(ch, addr); err != nil {
					failures <- err
					return
				}
			}
			running.Add(-1)
		}()
	}
	return func() error {
		if len(failures) > 0 {
			s.t.Fatal(<-failures)
		}
		if running.Load() > 0 {
			return fmt.Errorf("publishers are blocked at message %d, with %d MB on disk", taken.Load(), s.nodes[0].DiskUsage()/1e6)
		}
		return nil
	}
}

// traffic publishes up to the size of the volume, of which at most a fifth is queued at its end.
func (s *run) traffic() {
	var list []planned
	for _, k := range kinds {
		for _, l := range k.lifetimes {
			f := newFlow(s.t, s.admin, k, l)
			s.flows = append(s.flows, f)
			if l <= expires {
				list = append(list, f.plan(s.r, s.size/12, between(s.r, 50_000, largest))...)
			} else {
				list = append(list, f.plan(s.r, s.size/80, between(s.r, smallest, min(s.size/200, largest)))...)
			}
			if l == atOnce {
				f.consume(s.t, s.anyNode().Channel())
			}
		}
	}
	s.r.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	finished := s.publishers(between(s.r, 4, 200), func(i int) (planned, bool) { return list[i%len(list)], i < len(list) })
	must.Within(s.t, must.Timeout, func() error {
		if s.retained < 50 && s.alarm() == nil {
			s.nodes[0].Retain("/", map[string]string{fmt.Sprint("device/", s.retained): "online"})
			s.retained++
		}
		return finished()
	})
	for _, f := range s.flows {
		if f.lifetime == purged {
			s.purge(f)
		}
	}
}

func (s *run) purge(f *flow) (count int) {
	for _, q := range f.queues {
		n, err := s.admin.QueuePurge(q, false)
		must.OK(s.t, err)
		count += n
	}
	return count
}

// checkDisk checks the sizing rule of the manual, which leaves out the bin.
func (s *run) checkDisk() {
	s.nodes[0].EmptyBin()
	var live, used int64
	for _, f := range s.flows {
		live += f.live()
	}
	bound := 2*live + int64(s.segmentSize())*17/4 + 16*node.MB
	took := must.Within(s.t, must.Timeout, func() error {
		if used = s.nodes[0].DiskUsage(); used > bound {
			return fmt.Errorf("%d MB are on disk for %d MB of messages", used/1e6, live/1e6)
		}
		return nil
	})
	s.t.Logf("disk: %d MB for %d MB of messages, within the bound of %d MB after %v", used/1e6, live/1e6, bound/1e6, took)
}

// alarm reports an alarm of the first node.
func (s *run) alarm() error {
	if status, text := s.nodes[0].Request(http.MethodGet, "/api/health/checks/local-alarms", ""); status != http.StatusOK {
		return errors.New(string(text))
	}
	return nil
}

func (s *run) awaitAlarm(resource string) {
	must.Within(s.t, must.Timeout, func() error {
		if err := s.alarm(); err == nil || !strings.Contains(err.Error(), resource) {
			return errors.New("there is no alarm for " + resource)
		}
		return nil
	})
}

// awaitRecovery waits until the alarm is off, and not just for a moment at the edge of a full disk.
func (s *run) awaitRecovery(what string) {
	took := must.Within(s.t, time.Duration(node.Setting(s.t, "PRESSURE_ALARM", 60))*time.Second, func() error {
		if used := s.nodes[0].DiskUsage(); used > int64(s.size)*2/3 {
			return fmt.Errorf("%d MB are still on disk", used/1e6)
		}
		return s.alarm()
	})
	s.t.Logf("alarm: %s ended after %v", what, took)
}

// diskAlarm fills the volume with large messages, between small ones that stay, and then removes the large ones.
func (s *run) diskAlarm() {
	queueType := []string{"quorum", "stream", "classic"}[s.r.IntN(3)]
	home := s.admin
	if queueType != "classic" { // the small disk may have only a replica
		home = s.anyNode().Channel()
	}
	ballast := newFlow(s.t, home, kind{name: "ballast", arguments: amqp.Table{"x-queue-type": queueType}}, purged)
	notes := newFlow(s.t, s.admin, kind{name: "notes"}, stays)
	s.flows = append(s.flows, notes)
	var stop atomic.Bool
	size := between(s.r, 200_000, 1_000_000)
	finished := s.publishers(4, func(i int) (planned, bool) {
		return [...]planned{{ballast, uint64(i), size}, {notes, uint64(i), 200}}[i%2], !stop.Load()
	})
	// An alarm may end by itself while there is garbage.
	for lasted := 0; lasted < 20; lasted++ {
		time.Sleep(50 * time.Millisecond)
		if s.alarm() == nil {
			s.awaitAlarm("disk")
			lasted = 0
		}
	}
	stop.Store(true)
	if queueType == "stream" {
		s.nodes[0].Ask(http.MethodPut, "/api/policies/%2f/short", `{"pattern":"^ballast","definition":{"max-length-bytes":1000000}}`)
	} else {
		s.purge(ballast)
	}
	s.awaitRecovery("disk, " + queueType)
	must.Within(s.t, must.Timeout, finished)
}

// memoryAlarm fills the memory with transactions that are never committed. The node has to end that itself.
func (s *run) memoryAlarm() {
	var stop atomic.Bool
	var sender sync.WaitGroup
	var channels []*amqp.Channel
	for range 20 {
		ch := s.nodes[0].Channel()
		must.OK(s.t, ch.Tx())
		channels = append(channels, ch)
	}
	sender.Go(func() {
		for i := 0; i < 1000 && !stop.Load(); i++ {
			_ = channels[i%len(channels)].Publish(s.flows[0].exchange, "", false, false, amqp.Publishing{Body: noise[:250_000]})
			time.Sleep(time.Millisecond)
		}
	})
	s.awaitAlarm("memory")
	stop.Store(true)
	s.awaitRecovery("memory")
	sender.Wait()
}

func (s *run) checkLedger() {
	for _, f := range s.flows {
		switch f.lifetime {
		case stays:
			f.consume(s.t, s.anyNode().Channel())
			fallthrough
		case atOnce:
			must.Within(s.t, must.Timeout, f.missing)
		case waits:
			if n := s.purge(f); n != len(f.confirmed) {
				s.t.Errorf("%s has %d of %d messages", f.exchange, n, len(f.confirmed))
			}
		}
	}
	if n := strings.Count(string(s.nodes[0].Ask(http.MethodGet, "/api/mqtt/retained/%2f?limit=100", "")), `"online"`); n != s.retained {
		s.t.Errorf("%d of %d retained messages", n, s.retained)
	}
}

// Many clients with large messages are slowed down and not closed, both publishers and consumers.
func TestCrowd(t *testing.T) {
	s := &run{t: t, r: rand.New(rand.NewPCG(1, 0)), nodes: []*node.Node{amqpd.Start(t, memoryLimit)}}
	f := newFlow(t, s.nodes[0].Channel(), kinds[0], stays)
	must.Within(t, must.Timeout, s.publishers(100, func(i int) (planned, bool) { return planned{f, uint64(i), 3_000_000}, i < 100 }))
	for range 100 {
		f.consume(t, s.nodes[0].Channel())
	}
	must.Within(t, must.Timeout, f.missing)
	checkPeak(t, s.nodes[0])
}

// Small transient messages that stay do not keep the space of the larger ones between them.
func TestTransientSurvivors(t *testing.T) {
	s := &run{t: t, r: rand.New(rand.NewPCG(1, 0)), size: 16 * node.MB, nodes: []*node.Node{amqpd.Start(t, memoryLimit, "--segment-size=1MiB")}}
	s.admin = s.nodes[0].Channel()
	jobs, notes := newFlow(t, s.admin, kinds[1], purged), newFlow(t, s.admin, kinds[1], stays)
	s.flows = []*flow{notes}
	must.Within(t, must.Timeout, s.publishers(4, func(i int) (planned, bool) {
		return [...]planned{{jobs, uint64(i), 50_000}, {notes, uint64(i), 200}}[i%2], i < 4000
	}))
	s.purge(jobs)
	s.checkDisk()
	s.checkLedger()
}

// Messages that expire on a full disk still reach the consumer of their dead letters, which ends the alarm.
func TestDeadLettersEmptyAFullDisk(t *testing.T) {
	s := start(t, 7) // one node, without a disk-free-limit
	if !s.limited {
		t.Skip("no volume can be mounted")
	}
	target := newFlow(t, s.admin, kinds[0], atOnce)
	target.consume(t, s.nodes[0].Channel())
	source := newFlow(t, s.admin, kind{name: "source", arguments: amqp.Table{"x-dead-letter-exchange": target.exchange}}, expires)
	var stop atomic.Bool
	finished := s.publishers(1, func(i int) (planned, bool) { return planned{source, uint64(i), 500_000}, !stop.Load() })
	s.awaitAlarm("disk")
	stop.Store(true)
	s.nodes[0].Ask(http.MethodPut, "/api/policies/%2f/empty", `{"pattern":"^source","definition":{"max-length":0}}`)
	s.awaitRecovery("disk")
	must.Within(t, must.Timeout, finished)
	target.confirmed = source.confirmed
	must.Within(t, must.Timeout, target.missing)
}

// A connection that has published a huge message keeps none of its memory.
func TestIdlePublishers(t *testing.T) {
	n, body := amqpd.Start(t, memoryLimit), make([]byte, 40*node.MB)
	for range 2 {
		ch := n.Channel()
		must.OK(t, ch.Publish("", "nowhere", false, false, amqp.Publishing{Body: body}))
		must.OK(t, ch.Qos(1, 0, false))
	}
	must.Within(t, must.Timeout, func() error {
		if heap, _ := n.LiveHeap(); heap > int64(len(body)) {
			return fmt.Errorf("the heap has %d MiB", heap/node.MB)
		}
		return nil
	})
}
