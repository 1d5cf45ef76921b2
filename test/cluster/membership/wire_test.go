package membership

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"amqpd/test/internal/proxy"
	"amqpd/test/node"
)

// tap records traffic.
type tap struct {
	mu   sync.Mutex
	seen []byte
}

func (p *tap) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = append(p.seen, b...)
	return len(b), nil
}

func (p *tap) saw(text string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Contains(p.seen, []byte(text))
}

// Two nodes can form a cluster through one forwarded TCP port each. Forwarded HTTP requests are always
// encrypted, and so are messages unless both nodes turn cluster-encrypt off.
func TestWire(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"both off": {"--cluster-encrypt=false"}, "one by default": nil} {
		t.Run(name, func(t *testing.T) {
			c := amqpd.NewCluster(t, node.Loopback(2), "--cluster-expect", "2")
			var wire tap
			listen := strings.Split(c.Join(), ",")
			forward := proxy.Options{Host: "127.0.0.1", Tap: &wire} // as a container runtime does
			outside := []string{forward.New(t, listen[0]).Addr, forward.New(t, listen[1]).Addr}
			a := c.Add(t.TempDir(), append(flags, "--cluster-advertise", outside[0], "--cluster-join", outside[1])...)
			b := c.Add(t.TempDir(), "--cluster-advertise", outside[1], "--cluster-join", outside[0], "--cluster-encrypt=false")
			node.KillAll(c.Nodes)
			queue(t, a, "q")
			publish(t, b, "q", "confidential body")
			expect(t, b, "q", "confidential body")
			b.Ask("DELETE", "/api/queues/%2F/q/contents", "")
			if read := wire.saw("confidential body"); read != (name == "both off") {
				t.Errorf("the message can be read: %t", read)
			}
			if wire.saw("X-Amqpd-User") || wire.saw(node.Secret) {
				t.Error("an HTTP request or the secret can be read")
			}
		})
	}
}
