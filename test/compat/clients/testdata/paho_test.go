package mqtt

import (
	"net"
	"net/url"
	"sync/atomic"

	"github.com/eclipse/paho.mqtt.golang/packets"
)

// losePubrelOnce returns a dialer whose first connection drops every PUBREL, so that no QoS 2 publish completes on it.
func losePubrelOnce() OpenConnectionFunc {
	var dialed atomic.Bool
	return func(uri *url.URL, _ ClientOptions) (net.Conn, error) {
		conn, err := net.Dial("tcp", uri.Host)
		if err != nil || dialed.Swap(true) {
			return conn, err
		}
		return withoutPubrel{conn}, nil
	}
}

type withoutPubrel struct{ net.Conn }

// Write relies on the client writing each packet with one call.
func (c withoutPubrel) Write(packet []byte) (int, error) {
	if packet[0]>>4 == packets.Pubrel {
		return len(packet), nil
	}
	return c.Conn.Write(packet)
}
