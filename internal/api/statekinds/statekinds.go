// Package statekinds is the one list of what a node holds besides definitions. Restarts and failovers need no such
// list, because all state is in one log. Backup, restore, migrate, drain and the removal of a node work above the
// log, and follow this one.
//
// A [Kind] of state is kept by a [Holder], such as a queue. The holder says how its state is saved, emptied and
// handed over, and the kind how it is counted and migrated. test/operations/statekinds runs every kind through every operation,
// and fails for stored state that has no row here.
package statekinds

import (
	"slices"

	"amqpd/internal/api/archive"
)

// Holder is a type of object that has state. One such object is a source of an archive.
type Holder struct {
	// Source has the flags that mark its sources. It means nothing if Route is "".
	Source archive.Source
	// Route is the path below /api/restore that loads its blocks, or "" if no archive has any.
	Route string
	// Saved means that a backup has it. Otherwise only a migration reads it.
	Saved bool
	// Pass orders a restore, which loads holders from the lowest and empties them from the highest. So a dead letter
	// or a message that is due takes no stream's offset, and refills no queue that was emptied.
	Pass     int
	Emptied  Emptying
	HandOver HandOver
}

// Passes is one more than the highest Holder.Pass.
const Passes = 3

// Emptying is what restore --replace does with a holder before it loads the archive.
type Emptying uint8

// The ways to empty a holder.
const (
	Overwritten Emptying = iota + 1 // nothing: each entry of the archive replaces that of the same name
	Purged
	Recreated // it is deleted and declared again, with its bindings
)

// HandOver is how a holder's state gets off a node that leaves its cluster.
type HandOver uint8

// The ways to hand over.
const (
	ByReplicas   HandOver = iota + 1 // the placement moves its replicas, and keeps the node while it has the last
	ByTable                          // package lww sends it to every node, and the node stays until another has it all
	ByRaft                           // every node has it with the definitions
	ByDelayQueue                     // like ByReplicas; what the node has from before the exchange had replicas keeps it until they take that
	Never                            // it is in memory, and ends with the node
)

// The holders.
var (
	Stream   = &Holder{Source: archive.Source{Stream: true}, Route: "queues", Saved: true, Emptied: Recreated, HandOver: ByReplicas}
	Queue    = &Holder{Route: "queues", Saved: true, Pass: 1, Emptied: Purged, HandOver: ByReplicas}
	Exchange = &Holder{Source: archive.Source{Exchange: true}, Route: "exchanges", Saved: true, Pass: 2, Emptied: Recreated, HandOver: ByDelayQueue}
	Retained = &Holder{Source: archive.Source{Retained: true}, Route: "retained", Saved: true, Pass: 1, Emptied: Overwritten, HandOver: ByTable}
	Wills    = &Holder{Source: archive.Source{Wills: true}, Route: "wills", Saved: true, Pass: 2, Emptied: Overwritten, HandOver: ByTable}
	// Sessions are not saved, because a restore does not roll their clients back. A client has reused the packet IDs of
	// the backup since, and its new message with such an ID would be dropped as a repeat.
	Sessions = &Holder{Source: archive.Source{Sessions: true}, Route: "sessions", Pass: 1, Emptied: Overwritten, HandOver: ByTable}
	Shovel   = &Holder{Saved: true, Emptied: Overwritten, HandOver: ByRaft} // saved in the manifest
	History  = &Holder{Emptied: Overwritten, HandOver: Never}
)

// Kind is a kind of state.
type Kind struct {
	Name   string // a plural, as commands and the HTTP API show it
	Holder *Holder
	// Field counts it in the management API's object of its holder. It is set for the kinds that are messages on
	// their way to a consumer: a restore asks before it adds to those, and migrate fails while any stay.
	Field     string
	Migration Migration
	Advice    string // what to do if it is not migrated
}

// Migration is what amqpd migrate does with a kind.
type Migration uint8

// The ways to migrate.
const (
	Consumed  Migration = iota + 1 // it is moved over AMQP
	Read                           // it is copied with its stream
	Exported                       // it is copied from an archive, which only amqpd can give
	Stays                          // no client can take it from the source
	Converted                      // it is lost when its message is moved over AMQP 0-9-1
)

const whenDue = "run this command again when they are due"

// Kinds lists every kind.
var Kinds = []Kind{
	{"ready messages", Queue, "messages_ready", Consumed, ""},
	{"unacknowledged messages", Queue, "messages_unacknowledged", Consumed, ""},
	{"delayed messages", Queue, "messages_delayed", Stays, whenDue},
	{"prepared messages", Queue, "messages_prepared", Stays, "commit them or roll them back there"},
	{"deduplication keys and decisions", Queue, "", Exported, ""},
	{"durable subscriptions", Queue, "", Consumed, ""},
	{"original bytes of AMQP 1.0 messages", Queue, "", Converted, "a shovel with the protocol amqp10 at both ends keeps them"},
	{"stream messages", Stream, "next_offset", Read, ""},
	{"stored offsets", Stream, "", Read, ""},
	{"producer sequences", Stream, "", Read, ""},
	{"messages of delayed exchanges", Exchange, "messages_delayed", Stays, whenDue},
	{"retained messages", Retained, "", Exported, "have their publishers send them again"},
	{"delayed wills", Wills, "", Exported, whenDue},
	{"session states", Sessions, "", Exported, "let clients finish their QoS 2 exchanges there"},
	{"positions in remote streams", Shovel, "", Exported, ""},
	{"recent histories", History, "", Stays, "they fill again as messages are published"},
}

// HolderOf returns the holder of an archive's source, or nil if its flags contradict each other.
func HolderOf(s archive.Source) *Holder {
	s.Vhost, s.Name, s.Messages = "", "", 0
	for _, k := range Kinds {
		if k.Holder.Route != "" && k.Holder.Source == s {
			return k.Holder
		}
	}
	return nil
}

// Named returns the source for one of the holder's objects. name is "" for a holder that a virtual host has one of.
func (h *Holder) Named(vhost, name string) archive.Source {
	s := h.Source
	s.Vhost, s.Name = vhost, name
	return s
}

// Kinds returns the kinds that the holder keeps.
func (h *Holder) Kinds() []Kind {
	return slices.DeleteFunc(slices.Clone(Kinds), func(k Kind) bool { return k.Holder != h })
}
