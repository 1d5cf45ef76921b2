package standby

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/internal/proxy"
	"amqpd/test/node"
)

func TestFigures(t *testing.T) {
	if os.Getenv("AMQPD_LONG") == "" {
		t.Skip("a measurement: make long NAME=standby")
	}
	t.Run("million", func(t *testing.T) { measureBacklog(t, 1, 1_000_000) })
	t.Run("queues", func(t *testing.T) { measureBacklog(t, 10_000, 100_000) })
	t.Run("bodies", measureBodies)
	t.Run("steady", measureSteadyClient)
	t.Run("letters", measureDeadLetters)
	t.Run("switchover", measureSwitchover)
	t.Run("flood", measureFlood)
	t.Run("link", measureSlowLink)
}

const mostMemory = 200 // MB

// measureBacklog follows one node with many messages of 1 KB, and then promotes the copy.
func measureBacklog(t *testing.T, queueCount, messages int) {
	n, queues := amqpd.Start(t), names("q", queueCount)
	n.DeclareQueues(queues)
	fill(t, n, queues, messages, 1000)
	began := time.Now()
	s := points.Start(t, amqpd, points.URL(n), atDefault)
	figure(t, "first copy", awaitPoint(t, s, began), 0, "s")
	ch := confirming(t, n, queues[0], nil)
	endLoad := repeat(time.Millisecond, publishing(ch, queues...))
	figure(t, "greatest age of the newest complete point", greatestAge(s, 12*time.Second), 15, "s")
	figure(t, "the standby's peak memory", megabytes(node.PeakMemory(t, s.Pid())), mostMemory, "MB")

	// A passive declare needs the queue's lock but not the disk, so its longest wait bounds the time for which a round holds the queue.
	probe := n.Channel()
	endProbe := repeat(time.Millisecond, func() bool {
		_, err := probe.QueueDeclarePassive(queues[0], true, false, false, false, nil)
		return err == nil
	})
	for range 5 {
		s.Take()
		time.Sleep(time.Second)
	}
	figure(t, "longest wait for the queue, with a round every second", percentile(t, endProbe(), 100), 50, "ms")
	endLoad()

	s.Take()
	file := filepath.Join(t.TempDir(), "backup.tar.zst")
	timed(t, "backup", file, "--url", points.URL(n))
	n.Kill()
	load := func(arguments ...string) float64 {
		target := amqpd.Start(t)
		defer os.RemoveAll(target.Data()) // so that the kernel does not write these files during the next measurement
		defer target.Kill()
		syscall.Sync()
		return timed(t, append(arguments, "--url", points.URL(target))...)
	}
	restore, promotion := load("restore", file), load("standby", "promote", s.Dir, "--yes")
	figure(t, "plain restore", restore, 0, "s")
	figure(t, "promotion", promotion, 0, "s")
	figure(t, "promotion against restore", promotion/restore, 1.5, "times")
}

// measureBodies copies 400 MB of small, of large and of very large messages.
func measureBodies(t *testing.T) {
	for _, size := range []int{10_000, 1_000_000, 10_000_000} {
		n := amqpd.Start(t)
		n.DeclareQueues([]string{"q"})
		fill(t, n, []string{"q"}, 400_000_000/size, size)
		began := time.Now()
		s := points.Start(t, amqpd, points.URL(n), atDefault)
		awaitPoint(t, s, began)
		figure(t, "the standby's peak memory with bodies of "+strconv.Itoa(size)+" bytes", megabytes(node.PeakMemory(t, s.Pid())), mostMemory, "MB")
		s.Kill()
		n.Kill()
	}
}

// measureSteadyClient has a client that waits for each confirm, beside a backlog. Periods without and with a standby take
// turns, so that a drift of the machine affects both. A period is as long as the interval.
func measureSteadyClient(t *testing.T) {
	const period = 10 * time.Second
	nodes := amqpd.StartCluster(t, 3).Nodes
	nodes[0].DeclareQueuesOfType("quorum", []string{"backlog"})
	fill(t, nodes[0], []string{"backlog"}, 100_000, 1000)
	ch := confirming(t, nodes[0], "steady", quorum)
	deliveries, err := nodes[0].Channel().Consume("steady", "", true, false, false, false, nil)
	must.OK(t, err)
	go func() {
		for range deliveries { //nolint:revive // the consumer only keeps the queue short
		}
	}()
	s := points.Start(t, amqpd, points.URL(nodes...), atDefault)
	s.Take()
	syscall.Sync()
	time.Sleep(time.Second) // the standby verifies its first files
	took := map[bool][]time.Duration{}
	for _, hasStandby := range []bool{false, true, true, false} {
		signal := syscall.SIGSTOP // after a restart, the standby would also read all its files
		if hasStandby {
			signal = syscall.SIGCONT
		}
		end := repeat(0, publishing(ch, "steady"))
		must.OK(t, syscall.Kill(s.Pid(), signal))
		time.Sleep(period)
		took[hasStandby] = append(took[hasStandby], end()...)
	}
	without, with := slices.Sorted(slices.Values(took[false])), slices.Sorted(slices.Values(took[true]))
	figure(t, "rate without a standby", float64(len(without))/(2*period.Seconds()), 0, "a second")
	figure(t, "rate with a standby", float64(len(with))/(2*period.Seconds()), 0, "a second")
	figure(t, "loss of rate", 100-100*float64(len(with))/float64(len(without)), 10, "%")
	figure(t, "p99 without a standby", percentile(t, without, 99), 0, "ms")
	figure(t, "p99 with a standby", percentile(t, with, 99), 0, "ms")
	figure(t, "rise of p99", 100*percentile(t, with, 99)/percentile(t, without, 99)-100, 10, "%")
}

// measureDeadLetters times dead letters on one node, while another node or the standby stalls for a second at a time.
func measureDeadLetters(t *testing.T) {
	nodes := amqpd.StartCluster(t, 3).Nodes
	confirming(t, nodes[0], "letters", nil)
	ch := confirming(t, nodes[0], "expiring", amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "letters"})
	letters, err := nodes[0].Channel().Consume("letters", "", true, false, false, false, nil)
	must.OK(t, err)
	s := points.Start(t, amqpd, points.URL(nodes...)) // ten rounds a second, so that stalls begin during all steps of a round
	s.Take()
	for name, pid := range map[string]int{"node": nodes[2].Pid(), "standby": s.Pid()} {
		end := repeat(5*time.Millisecond, func() bool {
			err := ch.Publish("", "expiring", false, false, amqp.Publishing{DeliveryMode: 2})
			_, isOpen := <-letters
			return err == nil && isOpen
		})
		for i := range 6 {
			must.OK(t, syscall.Kill(pid, syscall.SIGSTOP))
			time.Sleep(time.Second)
			must.OK(t, syscall.Kill(pid, syscall.SIGCONT))
			time.Sleep(time.Duration(i) * 37 * time.Millisecond)
		}
		figure(t, "longest wait of a dead letter beside a stalled "+name, percentile(t, end(), 100), 300, "ms")
	}
}

// measureSwitchover moves 100 short quorum queues between two clusters of three nodes, while a client publishes.
func measureSwitchover(t *testing.T) {
	from, to, queues := amqpd.StartCluster(t, 3).Nodes, amqpd.StartCluster(t, 3).Nodes, names("q", 100)
	from[0].DeclareQueuesOfType("quorum", queues)
	fill(t, from[0], queues, 1000, 1000)
	s := points.Start(t, amqpd, points.URL(from...), atDefault)
	s.Take()
	end := repeat(time.Millisecond, publishing(confirming(t, from[1], queues[0], quorum), queues...))
	time.Sleep(time.Second)
	figure(t, "switchover, with its checks", timed(t, "standby", "switch", s.Dir, "--yes", "--url", points.URL(to[0])), 10, "s")
	confirmed := 1000 + len(end())
	must.Await(t, func() (bool, any) { // test/operations/standby follows each single message
		var list []struct{ Messages int }
		must.OK(t, json.Unmarshal(to[0].Ask(http.MethodGet, "/api/queues", ""), &list))
		found := 0
		for _, q := range list {
			found += q.Messages
		}
		return found >= confirmed, found
	})
	t.Logf("all %d confirmed messages are on the target", confirmed)
}

// measureFlood publishes faster than the standby's link of 400 Mbit/s carries.
func measureFlood(t *testing.T) {
	const messages = 200_000
	flood := func(n *node.Node) (seconds float64) {
		n.DeclareQueues([]string{"flood"})
		syscall.Sync()
		began := time.Now()
		fill(t, n, []string{"flood"}, messages, 4000)
		return time.Since(began).Seconds()
	}
	alone := amqpd.Start(t)
	figure(t, "flood without a standby", messages/flood(alone), 0, "a second")
	figure(t, "the primary's peak memory without a standby", megabytes(alone.Peak()), 0, "MB")
	alone.Kill()
	must.OK(t, os.RemoveAll(alone.Data()))

	n := amqpd.Start(t)
	s := points.Start(t, amqpd, "http://guest:guest@"+proxy.Options{BitsPerSecond: 400e6}.New(t, n.HTTP).Addr, "--interval=1s")
	s.Take()
	var lacking atomic.Int64
	end := repeat(200*time.Millisecond, func() bool {
		lacking.Store(max(lacking.Load(), s.Status().Lacking))
		return true
	})
	figure(t, "flood with a standby", messages/flood(n), 0, "a second")
	figure(t, "catching up", awaitPoint(t, s, time.Now()), 0, "s")
	end()
	figure(t, "the most that the standby lacked", float64(lacking.Load()), 0, "messages")
	figure(t, "the primary's peak memory with a standby", megabytes(n.Peak()), 0, "MB")
	figure(t, "the standby's peak memory", megabytes(node.PeakMemory(t, s.Pid())), mostMemory, "MB")
	must.Equal(t, lacking.Load() > 0, true)
	must.Equal(t, s.Status().Point.Messages, messages)
}

// measureSlowLink follows three nodes over a link with 80 ms of delay each way and 10 Mbit/s, of which new messages fill a sixth.
func measureSlowLink(t *testing.T) {
	nodes := amqpd.StartCluster(t, 3).Nodes
	ch := confirming(t, nodes[0], "q", quorum)
	fill(t, nodes[0], []string{"q"}, 20_000, 1000)
	link := proxy.Options{Delay: 80 * time.Millisecond, BitsPerSecond: 10e6}.New(t, nodes[1].HTTP)
	end := repeat(4*time.Millisecond, publishing(ch, "q"))
	began := time.Now()
	s := points.Start(t, amqpd, "http://guest:guest@"+link.Addr, atDefault)
	figure(t, "first copy of 20 MB", awaitPoint(t, s, began), 0, "s")
	awaitPoint(t, s, time.Now().Add(-5*time.Second)) // the point of the first copy is as old as that copy took
	figure(t, "greatest age of the newest complete point", greatestAge(s, 12*time.Second), 15, "s")
	took := end()
	figure(t, "new messages of 1 KB", float64(len(took))/time.Since(began).Seconds(), 0, "a second")
	s.Equals(nodes[0])
}
