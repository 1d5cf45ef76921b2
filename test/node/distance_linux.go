package node

import (
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"amqpd/test/internal/must"
)

// Distance moves hosts to a bridge of their own, and delays each packet to or from it. The test process
// relays the packets, because not every kernel has netem.
func (w *Network) Distance(hosts []int, delay time.Duration) {
	w.t.Helper()
	bridge := w.space(hosts[0]) + "b"
	w.must("link", "add", bridge, "up", "type", "bridge")
	w.t.Cleanup(func() { _ = ip("link", "del", bridge) })
	for _, i := range hosts {
		w.must("link", "set", w.space(i), "master", bridge)
	}
	inner, outer := w.tap(bridge+"i", bridge), w.tap(bridge+"o", w.name)
	go relayFrames(inner, outer, delay)
	go relayFrames(outer, inner, delay)
}

// tap adds a port to a bridge until the test ends.
func (w *Network) tap(name, bridge string) *os.File {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	must.OK(w.t, err)
	request, err := unix.NewIfreq(name)
	must.OK(w.t, err)
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	must.OK(w.t, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	file := os.NewFile(uintptr(fd), name)
	w.t.Cleanup(func() { file.Close() })
	w.must("link", "set", name, "master", bridge, "up")
	return file
}

// relayFrames copies Ethernet frames in order until from is closed.
func relayFrames(from, to *os.File, delay time.Duration) {
	type frame struct {
		data []byte
		due  time.Time
	}
	frames := make(chan frame, 4096)
	defer close(frames)
	go func() {
		for f := range frames {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // a network may lose packets
		}
	}()
	buffer := make([]byte, 1<<16)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		frames <- frame{slices.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}
