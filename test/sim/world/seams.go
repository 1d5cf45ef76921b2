package world

import (
	"amqpd/internal/broker"
	"amqpd/internal/plumbing/disk"
	"amqpd/server"
	"amqpd/store"
)

// Seams are the functions that only exist with the overlay, where they are documented. They are passed in so that
// this package compiles without it.
type Seams struct {
	Process    func() int
	Enter      func(process int)
	Freeze     func(process int, frozen bool)
	SetSkew    func(process int, nanoseconds int64)
	Broker     func(*server.Server) *broker.Broker
	CutOff     func(*broker.Broker) bool
	Votes      func(*broker.Broker) bool
	Replica    func(b *broker.Broker, queue uint64) (live map[uint64]uint64, end uint64)
	Entries    func(b *broker.Broker, queue uint64) []store.Entry
	Names      func(b *broker.Broker, stream uint64) (end, names string)
	Unsynced   func(files *disk.MemoryFS, each func(data []byte))
	NotKept    func(*broker.Broker) uint64
	References func(*broker.Broker) error
	Import     func(url string, definitions []byte) (refused bool, err error)
}
