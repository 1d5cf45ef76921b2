package cluster

import (
	"bytes"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// A container crashes during an alarm, and is back at another address before gossip has missed it.
func TestGossip_FollowsANodeThatCrashedAndMoved(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b := w.start("a", expect(2)), w.start("b", expect(2))
		w.ready(a, b)
		tell := func(news string) {
			if err := b.Tell([]byte(news)); err != nil {
				t.Fatal(err)
			}
			w.until("a hears: "+news, func() bool { return string(w.member(a, "b").News) == news })
		}
		tell("alarm")
		w.cut("b") // a crash announces nothing
		b.kill()
		b = w.start("b", func(c *Config) { c.Network, c.Listen = w.network.Host("10.0.0.22"), "10.0.0.22:7946" })
		w.ready(b)
		tell("no alarm")
		if address := w.member(a, "b").Address; address != b.config.Listen {
			t.Errorf("its address is %s", address)
		}
	})
}

func TestGossip_DropsAPacketWithADamagedVersion(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, log := w.logged("a")
		w.ready(a)
		const address = "10.0.0.9:7946"
		socket, err := w.network.Host("10.0.0.9").ListenPacket(address)
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		pool := a.gossip.poolsNow()[0]
		if err := pool.list.SendToAddress(memberlist.Address{Addr: address}, bytes.Repeat([]byte{0xff}, 32)); err != nil {
			t.Fatal(err)
		}
		packet := make([]byte, 1500)
		size, from, _ := socket.ReadFrom(packet)
		header, _ := memberlist.AddLabelHeaderToPacket(nil, pool.label)
		packet[len(header)] = 0
		if _, err := socket.WriteTo(packet[:size], from); err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
		if !log.has("refused at a cluster port") {
			t.Error("the packet was not refused")
		}
	})
}
