package meta

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// A cluster keeps three kinds of record about restores, all as global parameters. They describe this cluster alone, so no
// export or archive has them. Their names begin with ImportRecordPrefix, which release 0.9.0 hides and otherwise ignores.
const (
	restorePrefix = ImportRecordPrefix + "restore_"
	holdPrefix    = restorePrefix + "hold_"
	loadsPrefix   = restorePrefix + "loads_"
	// MoveParameter names the record of the promotion or switchover that has made this cluster the working site.
	MoveParameter = restorePrefix + "move"
)

// RebindPrefix begins the name of a global parameter in which amqpd restore notes bindings while it declares their streams anew.
const RebindPrefix = ImportRecordPrefix + "rebind_"

// IsRestoreRecord reports whether a global parameter is a hold, a load or the record of a move, which only the broker may change.
func IsRestoreRecord(name string) bool { return strings.HasPrefix(name, restorePrefix) }

// Hold marks a virtual host or a queue as being restored. It lasts until the restore has finished or an operator gives it up.
//
// A held virtual host admits no clients. A held stream takes no publishes, which would use up the offsets of its old messages.
// The dead letters of whatever is held wait, so that they cannot overtake the messages that are still being loaded.
type Hold struct {
	Vhost string `json:"vhost"`
	Queue string `json:"queue,omitempty"` // "" for the whole virtual host

	Restore string `json:"restore"` // identifies the archive, and the part of it that is restored
	// Foreign means that another cluster has written the archive. A restore that continues could not tell otherwise,
	// because its first attempt may have given the target the archive's cluster ID.
	Foreign bool `json:"foreign,omitempty"`

	// Undo is set if no restore holds the stream, but the undo of a deletion. Restore is then a random text, which tells this hold
	// from an earlier one of the same undo.
	Undo UndoHold `json:"undo,omitzero"`
}

// UndoHold says which stream in the bin is being copied to a held stream.
type UndoHold struct {
	Removal string `json:"removal"` // its ID
	Stream  string `json:"stream"`  // the name that the stream had
	Until   int64  `json:"until"`   // when the removal leaves the bin at the latest, in Unix milliseconds
}

// IsOfUndo reports whether the hold is that of an undo, and not of a restore.
func (h Hold) IsOfUndo() bool { return h.Undo.Removal != "" }

func holdName(vhost, queue string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q%q", vhost, queue))
	return fmt.Sprintf("%s%x", holdPrefix, sum[:16])
}

// IsHoldRecord reports whether a global parameter stores a Hold.
func IsHoldRecord(name string) bool { return strings.HasPrefix(name, holdPrefix) }

// Put returns the command that stores the hold, in place of any other hold of the same object.
func (h Hold) Put() Command {
	return PutGlobalParameter{Parameter: GlobalParameter{Name: holdName(h.Vhost, h.Queue), Value: mustJSON(h)}}
}

// Release returns the command that ends the hold.
func (h Hold) Release() Command { return DeleteGlobalParameter{Name: holdName(h.Vhost, h.Queue)} }

// String names what is held.
func (h Hold) String() string {
	if h.Queue == "" {
		return "vhost '" + h.Vhost + "'"
	}
	return resource("queue", h.Vhost, h.Queue)
}

// globalsWithPrefix iterates over the global parameters whose names begin with prefix.
func (v *View) globalsWithPrefix(prefix string) iter.Seq[*GlobalParameter] {
	return func(yield func(*GlobalParameter) bool) {
		for p := range v.globals.from(prefix) {
			if !strings.HasPrefix(p.Name, prefix) || !yield(p) {
				return
			}
		}
	}
}

// Holds returns all holds.
func (v *View) Holds() (holds []Hold) {
	for p := range v.globalsWithPrefix(holdPrefix) {
		var h Hold
		err := json.Unmarshal(p.Value, &h)
		if err == nil {
			holds = append(holds, h)
		}
	}
	return holds
}

// RestoreHolds returns the holds of restores.
func (v *View) RestoreHolds() []Hold { return slices.DeleteFunc(v.Holds(), Hold.IsOfUndo) }

// HoldOf returns the hold of a queue.
func (v *View) HoldOf(vhost, queue string) (h Hold, isHeld bool) {
	p, isHeld := v.globals.get(holdName(vhost, queue))
	isHeld = isHeld && json.Unmarshal(p.Value, &h) == nil
	return h, isHeld
}

// HasHolds reports whether anything is held.
func (v *View) HasHolds() bool {
	for range v.globalsWithPrefix(holdPrefix) {
		return true
	}
	return false
}

// IsHeld reports whether a queue has a hold of its own or, if queue is "", whether the virtual host has one.
func (v *View) IsHeld(vhost, queue string) bool {
	_, held := v.globals.get(holdName(vhost, queue))
	return held
}

// Load says how much of one source of an archive the cluster has stored. With that, a block is stored once however often it
// is sent, and a repeated restore knows what is left to do.
type Load struct {
	Source string `json:"source"` // identifies the archive and the source in it
	Bytes  int64  `json:"bytes"`  // of the source's blocks, from their start
	// Appended means that the messages of a stream get new offsets.
	Appended bool `json:"appended,omitempty"`
}

// LoadKey names what takes the blocks of a source: a queue, a stream, a delayed exchange, or a table of a virtual host. An
// object that is deleted and declared again gets another key.
type LoadKey string

// KeyOfID returns the LoadKey of a queue, a stream or a delayed exchange.
func KeyOfID(id uint64) LoadKey { return LoadKey(fmt.Sprint(loadsPrefix, id)) }

// KeyOfTable returns the LoadKey of one table of a virtual host, such as its retained messages.
func KeyOfTable(vhost *Vhost, table string) LoadKey {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q%d", vhost.Name, vhost.Birth))
	return LoadKey(fmt.Sprintf("%s%s_%x", loadsPrefix, table, sum[:16]))
}

// Loads returns what has been loaded into an object, the newest last.
func (v *View) Loads(key LoadKey) (loads []Load) {
	p, exists := v.globals.get(string(key))
	if exists {
		_ = json.Unmarshal(p.Value, &loads) // only RecordLoads writes it
	}
	return loads
}

// LoadKeys iterates over the keys that have loads. Some of their objects may have been deleted.
func (v *View) LoadKeys() iter.Seq[LoadKey] {
	return func(yield func(LoadKey) bool) {
		for p := range v.globalsWithPrefix(loadsPrefix) {
			if !yield(LoadKey(p.Name)) {
				return
			}
		}
	}
}

// RecordLoads returns the command that stores the loads of an object, or forgets them if there are none.
func RecordLoads(key LoadKey, loads []Load) Command {
	if len(loads) == 0 {
		return DeleteGlobalParameter{Name: string(key)}
	}
	return PutGlobalParameter{Parameter: GlobalParameter{Name: string(key), Value: mustJSON(loads)}}
}
