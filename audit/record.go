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
}

// textKeys lists the log attributes that fill Record.texts, in the same order.
var textKeys = [...]string{"action", "outcome", "user", "peer", "via", "vhost", "object", "detail", "reason"}

func (r *Record) texts() [len(textKeys)]*string {
	return [...]*string{&r.Action, &r.Outcome, &r.User, &r.Peer, &r.Via, &r.Vhost, &r.Object, &r.Detail, &r.Reason}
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
	numClasses
)

// quotas holds each class's quota in bytes, as computed by cost. A typical record costs about 130.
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

// cost returns the size of a record in the file: its value, key, checksum and page element.
func cost(value []byte) int { return len(value) + 28 }

// key returns the ID in big-endian order.
func key(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

// encode returns the record's stored value. Later versions may append fields.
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

// classOf returns the class of a stored pair, or false if the pair is not a record.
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
