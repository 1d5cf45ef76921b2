package transport

import (
	"errors"
	"net"
	"testing"

	"amqpd/mirror"
)

// The store's committer calls Durable, so it must not wait for a leader that does not read. What it could not write
// follows later, in order.
func TestReceiver_AcknowledgesToAFullSocket(t *testing.T) {
	const batches, refusals = 4000, 100
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	leader, err := listener.Accept()
	err = errors.Join(err, conn.SetWriteBuffer(16<<10))
	if err != nil {
		t.Fatal(err)
	}
	r := NewReceiver(conn, newNode(t, 1).store, nil, nil)
	ended := make(chan error)
	go func() { ended <- r.Run() }()
	defer func() {
		leader.Close()
		<-ended
	}()

	refused := make([]mirror.Refusal, refusals)
	for i := range refused {
		refused[i].Queue = 1<<60 + uint64(i)
	}
	for n := range uint64(batches) {
		r.mu.Lock()
		r.intake.Note(n+1, 0, refused)
		if n == batches-1 {
			r.Durable() // does not wait for the lock either
		}
		r.mu.Unlock()
		r.Durable()
	}
	var last uint64
	count, complete := 0, errors.New("all are acknowledged")
	err = readMessages(leader, func(m mirror.Message) error {
		s, ok := m.(*mirror.Synced)
		if !ok || s.N <= last || len(s.Refused) != refusals {
			return mirror.ErrDecode
		}
		last, count = s.N, count+1
		if last == batches {
			return complete
		}
		return nil
	})
	if !errors.Is(err, complete) || count == batches {
		t.Errorf("%d acknowledgements, up to batch %d: %v", count, last, err)
	}
}
