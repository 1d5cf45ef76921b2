//go:build sim

package world

import (
	"flag"
	"net"
	"runtime"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"amqpd/internal/broker"
	"amqpd/internal/cli/migrate"
	"amqpd/internal/cluster"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/steady"
	"amqpd/mirror"
	"amqpd/mirror/transport"
	"amqpd/queue"
	"amqpd/server"
	"amqpd/store"
)

var options Options

func init() {
	options.Register(flag.CommandLine)
	flag.StringVar(&runtime.SimMutant, "mutant", "", "")
}

// TestSeed connects a world to the overlay and runs it. The command in test/sim starts it, and judges its report.
func TestSeed(t *testing.T) {
	plan, err := NewPlan(options)
	if err != nil {
		t.Fatal(err)
	}
	mirror.SimSetMaxLag(plan.MaxLag)
	transport.SimBatchBytes = plan.BatchBytes
	cluster.SimKeptEntries = plan.RaftEntries
	store.SimTight = plan.Tight
	store.SimUpgraded = plan.Held
	queue.SimTighten()
	cryptotest.SetGlobalRandom(t, options.Seed)
	runtime.GC() // starts the collector's goroutines outside the bubble
	synctest.Test(t, func(*testing.T) {
		runtime.SimStart(options.Seed)
		w := New(plan, options, Seams{
			Process: runtime.SimProcess, Enter: runtime.SimEnter, Freeze: runtime.SimFreeze, SetSkew: runtime.SimSetSkew,
			Broker: (*server.Server).SimBroker, CutOff: (*broker.Broker).SimCutOff, Replica: (*broker.Broker).SimReplica,
			Entries: (*broker.Broker).SimEntries, Names: (*broker.Broker).SimNames, Votes: (*broker.Broker).SimVotes,
			Unsynced: (*disk.MemoryFS).SimUnsynced, Import: migrate.SimImport,
			NotKept: (*broker.Broker).SimNotKept, References: (*broker.Broker).SimReferences,
		})
		net.Simulated = func() net.SimHost { return w.Host() }
		disk.Simulated = func() disk.SimVolume { return w.Volume() }
		steady.SimBoot = w.Boot
		mirror.SimAuditor = w.auditor
		mirror.SimDetour, mirror.SimPause = w.Detour, w.Pause
		store.SimWatcher, disk.SimSynced = w, w.Synced
		broker.SimRequests = w
		w.Run()
	})
}
