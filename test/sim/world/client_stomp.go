package world

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"
)

// stompConn is a client of STOMP 1.2. It does nothing after its first error.
type stompConn struct {
	bufferedConn
	messages []string // the MESSAGE frames that have been read
	err      error
}

func connectSTOMP(socket net.Conn, vhost string) *stompConn {
	c := &stompConn{bufferedConn: buffered(socket)}
	c.send("CONNECT\naccept-version:1.2\nhost:%s\nlogin:guest\npasscode:guest\n\n", vhost)
	c.await("CONNECTED")
	return c
}

func (c *stompConn) send(format string, args ...any) {
	if c.err == nil {
		_, c.err = fmt.Fprintf(c, format+"\x00", args...)
	}
}

// await returns the next frame with the given command.
func (c *stompConn) await(command string) (frame string) {
	for c.err == nil && !strings.HasPrefix(frame, command) {
		frame, c.err = c.in.ReadString(0)
		frame = strings.TrimLeft(frame, "\n")
		switch {
		case c.err != nil:
		case strings.HasPrefix(frame, "MESSAGE"):
			c.messages = append(c.messages, frame)
		case !strings.HasPrefix(frame, command):
			c.err = errors.New(strings.ReplaceAll(frame, "\n", " "))
		}
	}
	for c.in.Buffered() > 0 { // a newline may follow, which must not look like the next frame
		next, _ := c.in.Peek(1)
		if next[0] != '\n' {
			break
		}
		_, _ = c.in.Discard(1)
	}
	return frame
}

// transact runs work, whose frames must have the given header, in a transaction.
func (c *stompConn) transact(commit bool, work func(header string)) error {
	const header = "transaction:t\n"
	end := "ABORT"
	if commit {
		end = "COMMIT"
	}
	c.send("BEGIN\n%s\n", header)
	work(header)
	c.send("%s\n%sreceipt:end\n\n", end, header)
	c.await("RECEIPT")
	return c.err
}

func stompHeader(frame, name string) string {
	_, value, _ := strings.Cut(frame, "\n"+name+":")
	value, _, _ = strings.Cut(value, "\n")
	return value
}

func (t *traffic) publishSTOMP(socket net.Conn) error {
	c, destination := connectSTOMP(socket, "/"), "/amq/queue/"+t.name
	if t.exchange != "" {
		destination = "/exchange/" + t.exchange + "/" + t.name
	}
	send := func(m *message, headers string) {
		m.hasProperties = true
		if t.priority(m) != 0 {
			headers += fmt.Sprintf("priority:%d\n", t.priority(m))
		}
		c.send("SEND\ndestination:%s\npersistent:true\ncontent-type:%s\ncorrelation-id:%d\nflow:%s\n%s\n%s",
			destination, contentType, m.Number, t.name, headers, m.body())
	}
	return t.inBatches(func(batch []*message) error {
		if rand.N(4) == 0 {
			return t.transact(batch, func(commit bool) error {
				return c.transact(commit, func(header string) {
					for _, m := range batch {
						send(m, header)
					}
				})
			})
		}
		for _, m := range batch {
			send(m, fmt.Sprintf("receipt:%d\n", m.Number))
		}
		for _, m := range batch {
			id := stompHeader(c.await("RECEIPT"), "receipt-id")
			if c.err != nil {
				break
			}
			if id != strconv.Itoa(m.Number) {
				t.w.violate("receipts come in order", "%s instead of that for %v", id, m)
			}
			t.answer(m, true)
		}
		return c.err
	})
}

// stompSubscription is a subscription of STOMP.
type stompSubscription struct {
	*stompConn
	t          *traffic
	subscribe  string // the frame
	cumulative bool
}

func (t *traffic) consumeSTOMP(socket net.Conn, queue string) error {
	mode, prefetch := anyOf("client", "client-individual"), t.anyPrefetch()
	s := &stompSubscription{
		stompConn: connectSTOMP(socket, "/"), t: t, cumulative: mode == "client",
		subscribe: fmt.Sprintf("SUBSCRIBE\nid:1\nack:%s\nprefetch-count:%d\ndestination:/amq/queue/%s\n\n", mode, prefetch, queue),
	}
	s.send("%s", s.subscribe)
	return worker{traffic: t, subscription: s, prefetch: prefetch, cumulative: s.cumulative}.run()
}

func (s *stompSubscription) next(timeout time.Duration) (*delivery, error) {
	if len(s.messages) == 0 && !s.silent(timeout) {
		s.await("MESSAGE")
	}
	if s.err != nil || len(s.messages) == 0 {
		return nil, s.err
	}
	frame := s.messages[0]
	s.messages = s.messages[1:]
	m := s.t.deliver([]byte(frame), stompHeader(frame, "redelivered") == "true")
	same := stompHeader(frame, "correlation-id") == strconv.Itoa(m.Number) && stompHeader(frame, "flow") == s.t.name &&
		stompHeader(frame, "content-type") == contentType && stompHeader(frame, "persistent") == "true"
	if m.hasProperties && !same || !strings.HasSuffix(frame, "\n\n"+string(m.body())+"\x00") {
		s.t.w.violate("messages arrive as they were sent", "%v is %q", m, frame)
	}
	count, _ := strconv.Atoi(stompHeader(frame, "x-delivery-count")) // 0 if there is none
	return &delivery{message: m, id: stompHeader(frame, "ack"), count: count}, nil
}

func (s *stompSubscription) settle(command string, some []*delivery, header string) {
	if s.cumulative {
		some = some[len(some)-1:]
	}
	for _, i := range rand.Perm(len(some)) {
		s.send("%s\nid:%s\n%s\n", command, some[i].id, header)
	}
}

func (s *stompSubscription) accept(some []*delivery, _ bool) (committed bool, err error) {
	if rand.N(5) == 0 {
		return true, s.transact(true, func(header string) { s.settle("ACK", some, header) })
	}
	s.settle("ACK", some, "")
	return false, s.err
}

func (s *stompSubscription) counts(bool) bool { return s.t.w.plan.generation != "4.3" }

func (s *stompSubscription) requeue(some []*delivery, failed bool) error {
	if !failed {
		s.settle("NACK", some, "")
		return s.err
	}
	return errors.Join(
		s.transact(false, func(header string) { s.settle("ACK", some, header) }),
		s.transact(true, func(header string) { s.settle("NACK", some, header) }))
}

func (s *stompSubscription) restart() error {
	s.send("UNSUBSCRIBE\nid:1\nreceipt:end\n\n")
	s.await("RECEIPT")
	s.messages = nil
	s.send("%s", s.subscribe)
	return s.err
}
