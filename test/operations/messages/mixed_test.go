package messages

import (
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
)

func TestMixedVersions(t *testing.T) {
	t.Parallel()
	n := mixed.Release(t, mixed.Last).Start(t)
	declare(n, "q")
	succeed(t, "publish", "q", "x", "--url", "http://guest:guest@"+n.HTTP)
	must.Equal(t, succeed(t, "consume", "q", "--count", "1", "--url", "amqp://guest:guest@"+n.Addr), "x\n")
}

// Release 0.7.0 has no tunnel. The commands say so, and work with a URL.
func TestNodeWithoutTunnel(t *testing.T) {
	t.Parallel()
	n := mixed.Release(t, "0.7.0").Start(t)
	declare(n, "q")
	c := newCommand(t, "publish", "q", "x", "--data-dir", n.Data())
	must.OK(t, c.Start())
	c.expectFailure("is older than 0.8.0")
	succeed(t, "publish", "q", "x", "--url", "http://guest:guest@"+n.HTTP)
	must.Equal(t, succeed(t, "consume", "q", "--count", "1", "--url", "amqp://guest:guest@"+n.Addr), "x\n")
}
