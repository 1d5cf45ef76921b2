package mirror

import (
	"encoding/binary"
	"errors"
	"slices"

	"amqpd/internal/stream"
	"amqpd/store"
)

// logRecord is a chunk with one message. The named producer's messages count up from 1, and the forwarded
// ones from forwarded.
type logRecord struct{ Position, Epoch, Offset, Message uint64 }

const forwarded = 1 << 32

// memLog is a StreamLog on a streamNode's simulated disk. It remembers the records that retention has
// deleted, for the checks and in place of a segment's head.
type memLog struct {
	StreamLog // the methods that only package transport calls

	node             *streamNode
	number           uint64
	records          []logRecord // from position 1
	first            uint64
	durable, allowed uint64
	epoch, jump      uint64

	checked, named uint64 // the records, and the messages of the named producer, that verifyCommitted has seen
}

func (l *memLog) First() uint64       { return l.first }
func (l *memLog) End() uint64         { return uint64(len(l.records)) + 1 }
func (l *memLog) Commit() uint64      { return max(l.first, min(l.durable, l.allowed)) }
func (l *memLog) Stats() stream.Stats { return stream.Stats{} }
func (l *memLog) Allow(at uint64)     { l.allowed = max(l.allowed, at) }
func (l *memLog) Logged()             {}

func (l *memLog) Lead(epoch uint64, jumps uint32) { l.epoch, l.jump = epoch, uint64(jumps)<<40 }

func (l *memLog) Epochs() (list []stream.Epoch) {
	for _, r := range l.records[max(l.first, 2)-2:] {
		if len(list) == 0 || list[len(list)-1].Epoch != r.Epoch {
			list = append(list, stream.Epoch{Epoch: r.Epoch, First: r.Position})
		}
	}
	return list
}

func (l *memLog) Head() ([]byte, error) {
	return binary.Append(nil, binary.LittleEndian, l.records[:l.first-1])
}

func (l *memLog) Take(_ stream.Appender, record []byte) error {
	var r logRecord
	if _, err := binary.Decode(record, binary.LittleEndian, &r); err != nil || r.Position != l.End() {
		return errors.Join(err, errors.New("the record does not fit"))
	}
	l.set(append(l.records, r))
	return nil
}

func (l *memLog) Cut(_ stream.Appender, at uint64) error {
	if at < l.Commit() {
		return stream.ErrCommitted
	}
	l.durable, l.allowed = min(l.durable, at), min(l.allowed, at)
	l.set(slices.Clone(l.records[:at-1]))
	return nil
}

func (l *memLog) Delete() { l.set(nil) }

func (l *memLog) SetAside() {
	if !l.node.sim.lossy {
		panic(fail("a replica is set aside without a loss"))
	}
}

// set changes the records, and logs that if this is the replica that the node's definition names.
func (l *memLog) set(records []logRecord) {
	if l.records = records; l.node.number == l.number {
		l.node.write(l)
	}
}

// add appends a message as the leader.
func (l *memLog) add(message uint64) {
	offset := l.jump
	if n := len(l.records); n > 0 {
		offset = max(offset, l.records[n-1].Offset+1)
	}
	l.set(append(l.records, logRecord{l.End(), l.epoch, offset, message}))
}

// sequence returns the named producer's last message.
func (l *memLog) sequence() uint64 {
	for _, r := range slices.Backward(l.records) {
		if r.Message < forwarded {
			return r.Message
		}
	}
	return 0
}

// image is what a node's disk has of the stream.
type image struct {
	number, first uint64
	records       []logRecord
}

// write logs the state of l. A power cut keeps any prefix of what was logged since the last sync.
func (n *streamNode) write(l *memLog) {
	n.unsynced = append(n.unsynced, image{l.number, l.first, l.records})
	n.end++
}

// WriteDefinitions implements Log.
func (n *streamNode) WriteDefinitions(cs []store.Change) store.LSN {
	_, n.number, _ = ParseNumber(cs[0].Key, cs[0].Value)
	if n.number == 0 {
		n.write(&memLog{first: 1})
	} else {
		n.write(n.log)
	}
	return n.end
}
