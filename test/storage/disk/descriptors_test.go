package disk

import (
	"net"
	"strings"
	"syscall"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// limitFiles limits a node to its current number of file descriptors plus more, and returns the limit.
func limitFiles(t *testing.T, n *node.Node, more int) (most int) {
	t.Helper()
	most = n.Files() + more
	system.Limit(t, n.Pid(), syscall.RLIMIT_NOFILE, uint64(most))
	return most
}

// connect opens idle connections.
func connect(t *testing.T, address string, count int) (close func()) {
	t.Helper()
	var all []net.Conn
	close = func() {
		for _, c := range all {
			c.Close()
		}
	}
	for range count {
		c, err := net.DialTimeout("tcp", address, node.Patience)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, c)
	}
	t.Cleanup(close)
	return close
}

// TestConnectionsLeaveFilesToTheLog opens more AMQP connections than there are file descriptors. The
// message store must still be able to create files, and waiting connections must be served later.
func TestConnectionsLeaveFilesToTheLog(t *testing.T) {
	system.NeedsProc(t)
	n := amqpd.Start(t, "--segment-size", "16MiB") // few segments, so that connections use up the descriptors
	p := publish(t, n, 0)
	most := limitFiles(t, n, 200)
	release := connect(t, n.Addr, most)
	must.Eventually(t, "connections wait", func() bool { return strings.Contains(n.Log(), "new connections wait until others close") })
	before := p.confirmed.Load()
	p.awaitConfirms(t, before+(32<<20)/bodySize)
	release()
	consume(t, n, 0, p.end())
	n.Stop()
}

// TestNoDescriptors uses up all file descriptors with idle HTTP connections. Confirms stop when the
// message store needs a new file, and resume when descriptors are available again.
func TestNoDescriptors(t *testing.T) {
	system.NeedsProc(t)
	n := amqpd.Start(t, "--segment-size", "1MiB")
	p := publish(t, n, 0)
	most := limitFiles(t, n, 200)
	release := connect(t, n.HTTP, most)
	must.Eventually(t, "there are no descriptors", func() bool { return strings.Contains(n.Log(), "no file descriptors left") })
	release()
	held := p.confirmed.Load()
	p.awaitConfirms(t, held+200)
	consume(t, n, 0, p.end())
	n.Stop()
}
