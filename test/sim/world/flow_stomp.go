package world

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strings"
)

func stompQueue(t *traffic) {
	const connect = "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n"
	destination := "destination:/amq/queue/" + t.name
	t.w.client("sender of "+t.name, portSTOMP, func(socket net.Conn) error {
		c := stompConn{socket, bufio.NewReader(socket)}
		if _, err := c.call(connect, "CONNECTED"); err != nil {
			return err
		}
		return t.oneByOne(func(m *message) (bool, error) {
			_, err := c.call(fmt.Sprintf("SEND\n%s\npersistent:true\nreceipt:1\n\n%s", destination, m.body()), "RECEIPT")
			return true, err
		})
	})
	t.w.client("subscriber of "+t.name, portSTOMP, func(socket net.Conn) error {
		c := stompConn{socket, bufio.NewReader(socket)}
		if _, err := c.call(connect, "CONNECTED"); err != nil {
			return err
		}
		next := "SUBSCRIBE\nid:1\nack:client-individual\nprefetch-count:5\n" + destination + "\n\n"
		for {
			frame, err := c.call(next, "MESSAGE")
			if err != nil {
				return err
			}
			t.deliver([]byte(frame), strings.Contains(frame, "\nredelivered:true")).arrived = true
			_, id, _ := strings.Cut(frame, "\nack:")
			id, _, _ = strings.Cut(id, "\n")
			next = "ACK\nid:" + id + "\n\n"
		}
	})
}

type stompConn struct {
	net.Conn
	in *bufio.Reader
}

// call sends a frame and returns the broker's next one, which must have the given command.
func (c stompConn) call(frame, command string) (string, error) {
	if _, err := c.Write([]byte(frame + "\x00")); err != nil {
		return "", err
	}
	answer, err := c.in.ReadString(0)
	if err == nil && !strings.HasPrefix(strings.TrimSpace(answer), command) {
		return "", errors.New(strings.ReplaceAll(answer, "\n", " "))
	}
	return answer, err
}
