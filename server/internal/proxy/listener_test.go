package proxy

import (
	"strings"
	"testing"
)

func FuzzProxyHeader(f *testing.F) {
	f.Add("PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n")
	f.Add("\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\x01\x02\x03\x04\x05\x06\x07\x08\x00\x01\x00\x02")
	f.Fuzz(func(t *testing.T, text string) {
		r := strings.NewReader(text)
		if _, err := readProxyHeader(r); err != nil {
			return
		}
		again := strings.NewReader(text[:len(text)-r.Len()] + "AMQP")
		if _, err := readProxyHeader(again); err != nil || again.Len() != len("AMQP") {
			t.Errorf("%d bytes are left behind the header: %v", again.Len(), err)
		}
	})
}
