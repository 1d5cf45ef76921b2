package audit

import (
	"encoding/binary"
	"log/slog"
	"time"
)

// Record is one line of the audit log.
type Record struct {
	ID   uint64 // increases with each record on a node
	Time time.Time

	Action, Outcome, User, Peer, Via, Vhost, Object, Detail, Reason string

	// Only the records of Trail.Observe have a node and a severity. Their Data is for the caller to define. The Data of any
	// other record has its Facts.
	Node, Severity, Data string
}

// observed is the outcome of a record that tells what the node has seen, and not what somebody has done.
const observed = "observed"

// textKeys lists the log attributes that fill Record.texts, in the same order.
var textKeys = [...]string{"action", "outcome", "user", "peer", "via", "vhost", "object", "detail", "reason", "node", "severity", "data"}

// observedTexts is how many of the texts, at the end, only an observation or a record with facts has.
const observedTexts = 3

func (r *Record) texts() [len(textKeys)]*string {
	return [...]*string{
		&r.Action, &r.Outcome, &r.User, &r.Peer, &r.Via, &r.Vhost, &r.Object, &r.Detail, &r.Reason, &r.Node, &r.Severity, &r.Data,
	}
}

// recordOf converts a log line into a Record.
func recordOf(line *slog.Record) Record {
	r := Record{Time: line.Time}
	texts := r.texts()
	line.Attrs(func(a slog.Attr) bool {
		for i, key := range textKeys {
			if a.Key == key {
				*texts[i] = a.Value.String()
			}
		}
		return true
	})
	return r
}

// class is a category of records with its own quota.
type class uint8

const (
	done class = iota
	refusedLogin
	refusedOther
	observation // stored as done, because the format of a record has only the other classes
	numClasses
)

// quotas holds each class's quota in bytes, as computed by cost. A typical record costs about 130.
var quotas = [numClasses]int{done: 16 << 20, refusedLogin: 2 << 20, refusedOther: 2 << 20, observation: 4 << 20}

// storedClass returns the class that the file has for the record.
func (r *Record) storedClass() class {
	switch {
	case r.Outcome != "refused":
		return done
	case r.Action == "login":
		return refusedLogin
	}
	return refusedOther
}

// cost returns the size of a record in the file: its value, key, checksum and page element.
func cost(value []byte) int { return len(value) + 28 }

// key returns the ID in big-endian order.
func key(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

// encode returns the record's stored value. Later versions may append fields.
//
//	class u8, unix milliseconds u64, then each text as a uvarint length and its bytes
func (r *Record) encode() []byte {
	all, size := r.texts(), 1+8
	texts := all[:]
	if r.Outcome != observed && r.Data == "" {
		texts = texts[:len(texts)-observedTexts]
	}
	for _, text := range texts {
		size += 2 + len(*text)
	}
	value := binary.BigEndian.AppendUint64(append(make([]byte, 0, size), byte(r.storedClass())), uint64(r.Time.UnixMilli()))
	for _, text := range texts {
		value = append(binary.AppendUvarint(value, uint64(len(*text))), *text...)
	}
	return value
}

// isRecord reports whether a stored pair is a record.
func isRecord(key, value []byte) bool {
	return len(key) == 8 && len(value) >= 1+8 && class(value[0]) < observation
}

// kindOf returns the class and the action of an encoded record, without decoding the rest.
func kindOf(value []byte) (c class, action []byte) {
	action, rest := cutText(value[1+8:])
	outcome, _ := cutText(rest)
	if string(outcome) == observed {
		return observation, action
	}
	return class(value[0]), action
}

// cutText splits off the first text of encoded texts.
func cutText(texts []byte) (text, rest []byte) {
	size, n := binary.Uvarint(texts)
	if n <= 0 || size > uint64(len(texts)-n) {
		return nil, nil
	}
	return texts[n : n+int(size)], texts[n+int(size):]
}

// timeOf returns the time of an encoded record.
func timeOf(value []byte) time.Time { return time.UnixMilli(int64(binary.BigEndian.Uint64(value[1:]))) }

// decode is the inverse of encode, for a value that isRecord accepts. The record shares no memory with value.
func decode(id uint64, value []byte) Record {
	r := Record{ID: id, Time: timeOf(value)}
	all, at := string(value), 1+8
	for _, text := range r.texts() {
		size, n := binary.Uvarint(value[at:])
		if n <= 0 || size > uint64(len(value)-at-n) {
			break
		}
		at += n + int(size)
		*text = all[at-int(size) : at]
	}
	return r
}
