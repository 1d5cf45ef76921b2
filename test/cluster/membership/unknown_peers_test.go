package membership

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// A peer that does not prove the cluster secret gets no reply. The node logs one line
// per address.
func TestUnknownPeers(t *testing.T) {
	t.Parallel()
	c := amqpd.NewCluster(t, node.Loopback(3))
	a := c.Add(t.TempDir(), "--cluster-expect", "1")
	a.Restart()
	host, port, err := net.SplitHostPort(strings.Split(c.Join(), ",")[0])
	must.OK(t, err)

	without := c.Add(t.TempDir(), "--cluster-secret", "")
	without.Launch()
	if code := without.Wait(); code != 78 {
		t.Errorf("a node without a secret exits with %d", code)
	}
	if !strings.Contains(without.Log(), "--cluster-listen needs --cluster-secret") {
		t.Errorf("it says\n%s", without.Log())
	}

	wrong := c.Add(t.TempDir(), "--cluster-secret", "a guess", "--cluster-expect", "2")
	wrong.Launch()
	wrong.AwaitLog("waits for other nodes before a cluster forms")

	garbage := make([]byte, 4096)
	rand.NewChaCha8([32]byte{1}).Read(garbage)
	var talking sync.WaitGroup
	for _, text := range [][]byte{garbage, []byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n" + strings.Repeat(" ", 100)), []byte("AMQP\x00\x00\x09\x01")} {
		for range 5 {
			talking.Go(func() {
				if answer := exchangeRaw(t, net.JoinHostPort(host, port), text); len(answer) > 0 {
					t.Errorf("%.20q is answered by %q", text, answer)
				}
			})
		}
	}
	talking.Wait()
	socket, err := net.Dial("udp", net.JoinHostPort(host, port))
	must.OK(t, err)
	defer socket.Close()
	for n := range 100 {
		_, err := socket.Write(garbage[:10*n])
		must.OK(t, err)
	}
	must.OK(t, socket.SetReadDeadline(time.Now().Add(200*time.Millisecond)))
	if n, err := socket.Read(make([]byte, 1000)); err == nil {
		t.Errorf("got a reply datagram of %d bytes", n)
	}

	const refused = "refused at a cluster port: no proof of this cluster's secret"
	a.AwaitLog(refused)
	if n := lines(a, refused); n != 1 { // all peers share one address
		t.Errorf("%d lines about unknown peers in the log", n)
	}
	if nodes := a.Ask("GET", "/api/nodes?columns=name", ""); bytes.Count(nodes, []byte("name")) != 1 {
		t.Errorf("the cluster is %s", nodes)
	}
	queue(t, a, "q")
}

// lines counts the lines of a node's log that contain all of texts.
func lines(n *node.Node, texts ...string) (count int) {
next:
	for line := range strings.Lines(n.Log()) {
		for _, text := range texts {
			if !strings.Contains(line, text) {
				continue next
			}
		}
		count++
	}
	return count
}

// exchangeRaw sends text and returns everything received until the peer closes the connection.
func exchangeRaw(t testing.TB, to string, text []byte) []byte {
	t.Helper()
	conn, err := net.Dial("tcp", to)
	if err != nil {
		t.Error(err)
		return nil
	}
	defer conn.Close()
	_, _ = conn.Write(text)
	if err := conn.SetReadDeadline(time.Now().Add(node.Patience)); err != nil {
		t.Error(err)
	}
	answer, _ := io.ReadAll(conn) // a reset is fine
	return answer
}

// Two clusters with the same secret that discover each other stay separate, and log that once.
func TestUnknownPeers_OtherCluster(t *testing.T) {
	t.Parallel()
	c := amqpd.NewCluster(t, node.Loopback(2))
	a, b := c.Add(t.TempDir(), "--cluster-expect", "1"), c.Add(t.TempDir(), "--cluster-join", "")
	a.Restart()
	b.Restart()
	queue(t, a, "a")
	queue(t, b, "b")
	b.Stop()
	b.SetFlags()
	b.Restart()
	must.Await(t, func() (bool, any) {
		if lines(a, "belongs to another cluster")+lines(b, "belongs to another cluster") == 0 {
			return false, "neither says that there is another cluster"
		}
		return true, nil
	})
	processes := map[string]int{"a": 1, "b": 2}
	for name, n := range map[string]*node.Node{"a": a, "b": b} {
		if names := queueNames(t, n); len(names) != 1 || names[0] != name {
			t.Errorf("%s has the queues %v", name, names)
		}
		for _, h := range node.Loopback(2) {
			if n := lines(n, "belongs to another cluster", "address="+h.Address); n > processes[name] {
				t.Errorf("%s logged it %d times for %s", name, n, h.Address)
			}
		}
	}
}
