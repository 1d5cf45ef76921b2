package streams

import (
	"bufio"
	"bytes"
	"net"
	"testing"
)

func TestAnonymousLogin(t *testing.T) {
	const ok, notOffered, refused = 1, 7, 8
	for flag, want := range map[string]uint16{
		"--anonymous-login-user=guest": ok,
		"--anonymous-login-pass=wrong": refused,
		"--anonymous-login-user=none":  notOffered,
		"--amqp10-default-user=none":   notOffered,
		"--auth-mechanisms=PLAIN":      notOffered,
	} {
		t.Run(flag, func(t *testing.T) {
			n := amqpd.Start(t, append([]string{flag}, listen...)...)
			conn, err := net.Dial("tcp", addressOf(t, n, ""))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			c := &client{t: t, conn: conn, in: bufio.NewReader(conn)}
			offered := bytes.Contains(c.call(saslHandshake), []byte("ANONYMOUS"))
			c.send(saslAuthenticate, uint32(1), "ANONYMOUS", uint32(0))
			code := be.Uint16(c.expect(saslAuthenticate | response)[4:])
			if code != want || offered != (want != notOffered) {
				t.Fatalf("offered: %t; code %d, want %d", offered, code, want)
			}
			if want == ok {
				c.expect(tune)
				c.send(tune, uint32(1<<20), uint32(0))
				c.call(open, "/")
				c.call(saslAuthenticate, "ANONYMOUS", uint32(0))
				c.call(create, "s", uint32(0))
			}
		})
	}
}
