package client10

import (
	"bytes"
	"testing"

	"amqpd/internal/protocol/amqp10/frame"
)

// The broker takes the smallest frames, and gives window and credit in turn, while all counters wrap.
func TestSend_ObeysWindowAndCredit(t *testing.T) {
	const start, messages = 1<<32 - 2, 5
	s := &Session{Peer: frame.Open{FrameMax: frame.MinSize}, nextOutgoing: start, sent: start}
	l := &Link{s: s, count: start}
	s.byRemoteHandle = map[uint32]*Link{7: l}
	handle := func(encoded []byte) error {
		f, _ := readFrame(bytes.NewReader(encoded))
		return s.Handle(f)
	}
	flow := frame.Flow{NextIncomingID: frame.Some(start), Handle: frame.Some(7), DeliveryCount: frame.Some(start), Credit: frame.Some(0)}
	s.Wait = func() error {
		if flow.IncomingWindow == 0 {
			flow.IncomingWindow = 2
		} else {
			flow.Credit.N = 1
		}
		return handle(flow.Append(nil, 0))
	}
	var got []byte
	s.Write = func(b []byte) error {
		for len(b) > 0 {
			var f frame.Frame
			var transfer frame.Transfer
			size, err := f.Parse(b, frame.MinSize)
			if err != nil || transfer.Read(&f.Fields) != nil || flow.IncomingWindow == 0 || flow.Credit.N == 0 {
				t.Fatalf("%+v with %+v: %v", transfer, flow, err)
			}
			flow.IncomingWindow--
			flow.NextIncomingID.N++
			if !transfer.More {
				flow.Credit.N--
				flow.DeliveryCount.N++
			}
			got, b = append(got, f.Payload...), b[size:]
		}
		return nil
	}
	message := bytes.Repeat([]byte("abc"), 400)
	for range messages {
		if l.Send(message) != nil || s.Flush() != nil {
			t.Fatal("cannot send")
		}
	}
	if !bytes.Equal(got, bytes.Repeat(message, messages)) {
		t.Errorf("got %q", got)
	}
	var answered [2]uint64
	s.Answered = func(first, last uint64, _ frame.Kind, _ *frame.Error) { answered = [2]uint64{first, last} }
	if err := handle(AppendAccepted(nil, start, 1000)); err != nil || answered != [2]uint64{start + 1, start + messages} {
		t.Errorf("the outcome is for %v: %v", answered, err)
	}
}
