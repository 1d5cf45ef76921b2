package audit

import (
	"encoding/binary"
	"log/slog"
	"time"
)

// Record is one line of the audit log.
type Record struct {
	ID   uint64 // ascends in the order of the records of one node
	Time time.Time

	Action, Outcome, User, Peer, Via, Vhost, Object, Detail, Reason string
}

// textKeys are the attributes of a log line that fill Record.texts, in that order.
var textKeys = [...]string{"action", "outcome", "user", "peer", "via", "vhost", "object", "detail", "reason"}

func (r *Record) texts() [len(textKeys)]*string {
	return [...]*string{&r.Action, &r.Outcome, &r.User, &r.Peer, &r.Via, &r.Vhost, &r.Object, &r.Detail, &r.Reason}
}

// recordOf reads a line of the audit log.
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

// class is a kind of record with a quota of its own.
type class uint8

const (
	done class = iota
	refusedLogin
	refusedOther
	numClasses
)

// quotas are in bytes as cost counts them. A usual record costs about 130.
var quotas = [numClasses]int{done: 16 << 20, refusedLogin: 2 << 20, refusedOther: 2 << 20}

func (r *Record) class() class {
	switch {
	case r.Outcome != "refused":
		return done
	case r.Action == "login":
		return refusedLogin
	}
	return refusedOther
}

// cost is the bytes that a record takes in the file: its value, key, checksum and page element.
func cost(value []byte) int { return len(value) + 28 }

// key is the ID in big-endian order.
func key(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

// encode lays a record out as a value. Later versions may append fields.
//
//	class u8, unix milliseconds u64, then each text as a uvarint length and its bytes
func (r *Record) encode() []byte {
	texts, size := r.texts(), 1+8
	for _, text := range texts {
		size += 2 + len(*text)
	}
	value := binary.BigEndian.AppendUint64(append(make([]byte, 0, size), byte(r.class())), uint64(r.Time.UnixMilli()))
	for _, text := range texts {
		value = append(binary.AppendUvarint(value, uint64(len(*text))), *text...)
	}
	return value
}

// classOf is the class of a stored pair; false if it is no record.
func classOf(key, value []byte) (class, bool) {
	if len(key) != 8 || len(value) < 1+8 || class(value[0]) >= numClasses {
		return 0, false
	}
	return class(value[0]), true
}

// decode is the inverse of encode, for a value that classOf accepts. The record shares no memory with value.
func decode(id uint64, value []byte) Record {
	r := Record{ID: id, Time: time.UnixMilli(int64(binary.BigEndian.Uint64(value[1:])))}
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
