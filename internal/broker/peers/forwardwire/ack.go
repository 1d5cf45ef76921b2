package forwardwire

import (
	"encoding/binary"
	"errors"
	"io"
)

// An ack on the wire is
//
//	number u64, kind and count u16, list of count u64

// The kinds of acks. Each gives the number and the list a meaning.
const (
	AckUpTo       = iota << 13 // all messages up to the number are done; those in the list are nacked
	AckPostponed               // the number is a ticket; the list has pairs of first and last message that wait for it
	AckReplicated              // the ticket's messages are safe
	AckUnknown                 // the outcome of the ticket's messages is unknown, so they are nacked
	AckMissed                  // the list has a message once for each of its queues that is gone; it ascends, and precedes their AckUpTo
	AckBlocked                 // the list has a queue, whose publishers should wait until the ticket ends

	AckCountMask = 1<<13 - 1
)

// The layout of an ack.
const (
	AckHead    = 8 + 2 // bytes before the list
	AckListMax = 4096  // most entries in a list
)

// AppendAck encodes an ack, whose list has at most AckListMax numbers.
func AppendAck(b []byte, kind uint16, number uint64, list []uint64) []byte {
	b = binary.BigEndian.AppendUint64(b, number)
	b = binary.BigEndian.AppendUint16(b, kind|uint16(len(list)))
	for _, n := range list {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

var errLongAck = errors.New("an ack of forwarded messages is too long")

// ReadAcks calls handle for each ack, until that or r fails. The list is valid only during the call.
func ReadAcks(r io.Reader, handle func(kind uint16, number uint64, list []byte) error) error {
	buf := make([]byte, 64<<10)
	held := 0
	for {
		n, readErr := r.Read(buf[held:])
		b := buf[:held+n]
		for len(b) >= AckHead {
			head := binary.BigEndian.Uint16(b[8:])
			size := AckHead + 8*int(head&AckCountMask)
			if size > len(buf) {
				return errLongAck
			}
			if len(b) < size {
				break
			}
			err := handle(head&^AckCountMask, binary.BigEndian.Uint64(b), b[AckHead:size])
			if err != nil {
				return err
			}
			b = b[size:]
		}
		held = copy(buf, b)
		if readErr != nil {
			return readErr
		}
	}
}
