package archive

import (
	"encoding/binary"
	"errors"
	"math"

	"amqpd/internal/plumbing/varint"
)

// Message is one message of a block, or a remembered key.
type Message struct {
	Payload []byte
	// Time is when the message expires or, in a delayed exchange, when it is due. It is in Unix
	// milliseconds, and 0 means never.
	Time        int64
	Deliveries  uint16 // times that it was requeued
	Redelivered bool

	// The details, which are zero unless Manifest.Details is set. A message's group follows from its payload.
	Due   int64 // end of its delay in a queue, in Unix milliseconds
	Key   [16]byte
	State State // all but Plain have a Key
}

// State says whether a message waits for a decision.
type State uint8

// The states.
const (
	Plain       State = iota
	Prepared          // undecided
	Cancellable       // undecided until it is due
	Committed
	RolledBack // only for a remembered key
)

const (
	flagRedelivered = 1 << iota
	flagDue
	flagKey
	stateShift = iota
)

var errBlock = errors.New("malformed block of messages")

// Shift adds ms to the times that m has. An archive has those of the wall clock, from which a node's timers may differ.
func (m *Message) Shift(ms int64) {
	if m.Time > 0 {
		m.Time = shifted(m.Time, ms)
	}
	if m.Due > 0 {
		m.Due = shifted(m.Due, ms)
	}
}

// shifted returns at+ms, but neither overflows nor reaches 0, which means never.
func shifted(at, ms int64) int64 { return max(at+min(ms, math.MaxInt64-at), 1) }

// HasDetails reports whether the message has a due time or a key.
func (m *Message) HasDetails() bool { return m.Due != 0 || m.Key != [16]byte{} }

// Remembered reports whether m is only the key of a message that has left its queue. It is known until Time.
func (m *Message) Remembered() bool { return len(m.Payload) == 0 && m.Key != [16]byte{} }

// validState reports whether the state fits the other fields.
func (m *Message) validState() bool {
	if m.Remembered() {
		return m.State == Plain || m.State == Committed || m.State == RolledBack
	}
	return m.State == Plain || m.State <= Committed && m.Key != [16]byte{}
}

// Append appends the message to a block.
func (m *Message) Append(block []byte) []byte {
	at := len(block)
	block = append(block, byte(m.State)<<stateShift)
	if m.Redelivered {
		block[at] |= flagRedelivered
	}
	block = binary.AppendUvarint(block, uint64(m.Deliveries))
	block = binary.AppendUvarint(block, uint64(m.Time))
	block = binary.AppendUvarint(block, uint64(len(m.Payload)))
	if m.Due != 0 {
		block[at] |= flagDue
		block = binary.AppendUvarint(block, uint64(m.Due))
	}
	if m.Key != [16]byte{} {
		block[at] |= flagKey
		block = append(block, m.Key[:]...)
	}
	return append(block, m.Payload...)
}

// Parse appends the messages of a block to list. Their payloads point into the block.
func Parse(list []Message, block []byte) ([]Message, error) {
	for f := varint.NewReader(block); f.Len() > 0; {
		m := parseMessage(&f)
		if f.Failed() {
			return nil, errBlock
		}
		list = append(list, m)
	}
	return list, nil
}

// parseMessage reads one message. It makes f fail if the message is malformed.
func parseMessage(f *varint.Reader) Message {
	flags := f.Uint8()
	m := Message{Redelivered: flags&flagRedelivered != 0, State: State(flags >> stateShift)}
	m.Deliveries, m.Time = uint16(f.AtMost(math.MaxUint16)), f.Int63()
	size := f.AtMost(MaxBlock)
	if flags&flagDue != 0 {
		m.Due = f.Int63()
	}
	if flags&flagKey != 0 {
		copy(m.Key[:], f.Bytes(16))
	}
	m.Payload = f.Bytes(size)
	f.FailIf(!m.validState())
	return m
}
