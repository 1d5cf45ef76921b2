package bench

import (
	"io"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// startRaft starts the library that amqpd uses for definitions, with empty entries and without TLS. Its followers learn of
// a commit only with the next entry, which a broker could not afford.
func (f *floor) startRaft(l net.Listener, nodes []string) error {
	if f.count == 1 {
		return nil
	}
	var all raft.Configuration
	for _, addresses := range nodes {
		_, address, _ := strings.Cut(addresses, "/")
		all.Servers = append(all.Servers, raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)})
	}
	own, config := all.Servers[f.index], raft.DefaultConfig()
	config.LocalID, config.LogOutput, config.NoLegacyTelemetry = own.ID, io.Discard, true
	const never = 24 * time.Hour // timers would add to the cost of other workloads
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = never, never, never
	config.CommitTimeout, config.SnapshotInterval = never, never
	log, snapshots := syncingLog{raft.NewInmemStore(), f}, raft.NewDiscardSnapshotStore()
	transport := raft.NewNetworkTransport(quietLayer{l}, 2, time.Minute, io.Discard)
	err := raft.BootstrapCluster(config, log, log, snapshots, transport, all)
	if err != nil {
		return err
	}
	f.raft, err = raft.NewRaft(config, new(raft.MockFSM), log, log, snapshots, transport)
	if err != nil || f.index > 0 {
		return err
	}
	request := raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: config.ProtocolVersion}}
	err = transport.TimeoutNow(own.ID, own.Address, &request, new(raft.TimeoutNowResponse))
	if err == nil {
		<-f.raft.LeaderCh()
	}
	return err
}

// syncingLog is a Raft log in memory that syncs once for each append.
type syncingLog struct {
	*raft.InmemStore
	f *floor
}

func (l syncingLog) StoreLogs(entries []*raft.Log) error {
	l.f.sync()
	return l.InmemStore.StoreLogs(entries)
}

// quietLayer is a raft.StreamLayer with the system calls of amqpd.
type quietLayer struct{ net.Listener }

func (l quietLayer) Accept() (net.Conn, error) { return quietUnless(l.Listener.Accept()) }

func (quietLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return quietUnless(net.DialTimeout("tcp", string(address), timeout))
}

func quietUnless(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return quiet(conn), nil
}
