package backlog

import (
	"encoding/binary"
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/test/internal/flood"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// TestBackup backs up a long replicated queue on three nodes, while clients publish to it and consume
// from it, and restores it on two nodes. The bodies are numbered, so the ledger is a range: the restored
// queue must have, in order, all from the last acknowledged at the end of the backup to the last confirmed
// at its beginning.
func TestBackup(t *testing.T) {
	system.NeedsProc(t)
	total, size := count(t), int(node.Setting(t, "BACKUP_SIZE", 256))
	source := amqpd.StartCluster(t, 3).Nodes
	source[0].Ask(http.MethodPut, "/api/policies/%2F/ha", `{"pattern": "", "definition": {"ha-mode": "all"}}`)
	publisher, l := flood.Dial(t, source[0].Addr), flood.NewLoad(queueName, size, 2)
	l.Random = rand.NewChaCha8([32]byte{})
	publisher.Declare(queueName)
	awaitReplicas(t, source[0], queueName)
	publisher.Fill(l, 0, total)

	var confirmed, acked atomic.Int64
	var longest time.Duration
	var stop atomic.Bool
	var clients sync.WaitGroup
	confirmed.Store(int64(total))
	consumer := flood.Dial(t, source[2].Addr)
	consumer.Subscribe(queueName)
	clients.Go(func() {
		for pace := time.NewTicker(10 * time.Millisecond); !stop.Load(); <-pace.C {
			began, next := time.Now(), int(confirmed.Load())
			publisher.Fill(l, next, next+flood.PerWrite)
			confirmed.Add(flood.PerWrite)
			for range flood.PerWrite {
				consumer.Body()
			}
			consumer.Send(1, amqp.BasicAck{DeliveryTag: uint64(acked.Add(flood.PerWrite)), Multiple: true})
			longest = max(longest, time.Since(began))
		}
	})
	for acked.Load() == 0 && !t.Failed() {
		time.Sleep(time.Millisecond)
	}

	file := filepath.Join(t.TempDir(), "backup")
	last := int(confirmed.Load())
	measure(t, source, "backup", file, "--data-dir", source[1].Data())
	first := int(acked.Load())
	stop.Store(true)
	clients.Wait()
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d messages of %d bytes, archive %d MB; the clients moved %d more, and waited at most %v",
		total, size, info.Size()/node.MB, int(confirmed.Load())-total, longest.Round(time.Millisecond))
	for _, n := range source {
		n.Kill()
		os.RemoveAll(n.Data())
	}

	target := amqpd.StartCluster(t, 2).Nodes
	measure(t, target, "restore", file, "--data-dir", target[0].Data())
	reader := flood.Dial(t, target[1].Addr)
	restored := reader.Ready(queueName)
	reader.Subscribe(queueName)
	from := 0
	for i := range restored {
		number := int(binary.BigEndian.Uint64(reader.Body()))
		if i == 0 {
			from = number
		}
		if number != from+i {
			t.Fatalf("message %d follows %d", number, from+i-1)
		}
		if (i+1)%flood.PerAck == 0 {
			reader.Send(1, amqp.BasicAck{DeliveryTag: uint64(i + 1), Multiple: true})
		}
	}
	if from > first || from+restored < last {
		t.Errorf("restored messages %d to %d, want at least %d to %d", from, from+restored-1, first, last-1)
	}
}

// measure runs a command of amqpd, and logs its time and the peak memory of it and of the nodes.
func measure(t *testing.T, nodes []*node.Node, arguments ...string) {
	t.Helper()
	var before, peak int64
	for _, n := range nodes {
		n.ResetPeak()
		before = max(before, n.RSS())
	}
	command, began := amqpd.Command(arguments...), time.Now()
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", arguments[0], err, out)
	}
	took := time.Since(began)
	for _, n := range nodes {
		peak = max(peak, n.Peak())
	}
	own := command.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10
	t.Logf("%-7s %6.2f s; the command took %d MB, the largest node %d MB, and %d MB before", arguments[0], took.Seconds(),
		own/node.MB, peak/node.MB, before/node.MB)
	if max(own, peak) > maxMemory {
		t.Errorf("%s: at most %d MB are allowed", arguments[0], maxMemory/node.MB)
	}
}

// awaitReplicas waits until a queue has two replicas in sync besides its leader.
func awaitReplicas(t *testing.T, n *node.Node, queue string) {
	t.Helper()
	var q struct {
		Synced []string `json:"synchronised_slave_nodes"`
	}
	for ; len(q.Synced) < 2; time.Sleep(10 * time.Millisecond) {
		if err := json.Unmarshal(n.Ask(http.MethodGet, "/api/queues/%2F/"+queue, ""), &q); err != nil {
			t.Fatal(err)
		}
	}
}
