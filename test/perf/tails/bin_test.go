package tails

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// TestBin logs what the bin costs, beside the binary in TAILS_BASE if that is set.
func TestBin(t *testing.T) {
	for _, measurement := range []struct {
		name string
		data func(*testing.T) string // returns the node's data directory
		run  func(*trial)
	}{
		{"large", (*testing.T).TempDir, largePurge},
		{"frequent", (*testing.T).TempDir, frequentPurges},
		{"alarm", smallVolume, purgeInAlarm},
	} {
		for _, side := range []struct{ name, path string }{{"amqpd", ""}, {"base", os.Getenv("TAILS_BASE")}} {
			binary := amqpd
			if side.name == "base" {
				if side.path == "" {
					continue
				}
				binary = node.At(side.path)
			}
			t.Run(measurement.name+"/"+side.name, func(t *testing.T) {
				x := &trial{T: t, nodes: []*node.Node{binary.StartAt(t, measurement.data(t))}}
				x.ch = x.nodes[0].Channel()
				measurement.run(x)
			})
		}
	}
}

// metric returns the value of a metric without labels, or 0 if the node lacks it.
func (x *trial) metric(name string) float64 {
	text := node.Ask(x, x.nodes[0].Metrics, http.MethodGet, "/metrics", "")
	match := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(text)
	if match == nil {
		return 0
	}
	value, err := strconv.ParseFloat(string(match[1]), 64)
	must.OK(x, err)
	return value
}

func (x *trial) purge(name string) {
	_, err := x.ch.QueuePurge(name, false)
	must.OK(x, err)
}

// largePurge purges ten million messages beside a steady flow.
func largePurge(x *trial) {
	var written int64
	x.measure(func(x *trial) func() {
		x.declare("big", amqp.Table{})
		x.publish(x.scaled(10_000_000), persistent(16))
		x.await("big", x.scaled(10_000_000))
		time.Sleep(time.Duration(x.scaled(5000)) * time.Millisecond) // until the store has indexed the backlog
		written = x.nodes[0].Written()
		return func() { x.purge("big") }
	})
	x.Logf("%d MB written, with those of the steady flow; %.0f messages in the bin", (x.nodes[0].Written()-written)/1e6, x.metric("amqpd_bin_messages"))
}

// frequentPurges purges far more often than the bin has places, as a test suite does, after one mistake in another virtual host.
func frequentPurges(x *trial) {
	n := x.nodes[0]
	n.Ask(http.MethodPut, "/api/vhosts/other", "")
	n.Ask(http.MethodPut, "/api/permissions/other/guest", `{"configure":".*","write":".*","read":".*"}`)
	other, err := n.DialTenant("other").Channel()
	must.OK(x, err)
	_, err = other.QueueDeclare("mistake", true, false, false, false, nil)
	must.OK(x, err)
	must.OK(x, other.Publish("", "mistake", false, false, persistent(1)))
	_, err = other.QueuePurge("mistake", false)
	must.OK(x, err)
	x.declare("big", amqp.Table{})
	for range 3 {
		purges, syncs, began := x.scaled(12_000), x.metric("amqpd_log_sync_seconds_count"), time.Now()
		for range purges {
			x.publish(1, persistent(100))
			x.purge("big")
		}
		took := time.Since(began)
		heap, _ := n.LiveHeap()
		x.Logf("%d purges in %.1f s: %.2f syncs each; heap %d MB; %.0f removals", purges, took.Seconds(),
			(x.metric("amqpd_log_sync_seconds_count")-syncs)/float64(purges), heap/1e6, x.metric("amqpd_bin_removals"))
	}
}

// smallVolume returns a directory on a volume of 500 MB, which a backlog fills within seconds.
func smallVolume(t *testing.T) string {
	volume := t.TempDir()
	err := exec.Command("mount", "-t", "tmpfs", "-o", "size=500M", "amqpd-test", volume).Run()
	if err != nil {
		t.Skip("mounting a volume needs root")
	}
	t.Cleanup(func() { _ = exec.Command("umount", "-l", volume).Run() })
	return volume + "/data"
}

// purgeInAlarm measures the time from a purge to the end of the disk alarm that the purged backlog has caused.
func purgeInAlarm(x *trial) {
	alarm := func() bool { return x.metric("rabbitmq_alarms_free_disk_space_watermark") == 1 }
	x.declare("big", amqp.Table{})
	publisher := x.nodes[0].Channel()
	go func() {
		for range 5000 { // more than the volume holds, so the alarm blocks this publisher
			_ = publisher.Publish("", "big", false, false, persistent(100_000))
		}
	}()
	must.Within(x, time.Minute, func() error {
		if !alarm() {
			return errors.New("no disk alarm")
		}
		return nil
	})
	began := time.Now()
	x.purge("big")
	for alarm() {
		if time.Since(began) > time.Minute {
			x.Fatal("the alarm does not end")
		}
		time.Sleep(10 * time.Millisecond)
	}
	x.Logf("the alarm has ended %.2f s after the purge began", time.Since(began).Seconds())
}
