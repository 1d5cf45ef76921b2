package meta

import "encoding/json"

// tablePrefix, followed by a node's ID, names the global parameter with that node's TableRecord.
const tablePrefix = "internal_table_of_"

// TableRecord is what the cluster knows about one node's replica of the retained messages, session states and
// wills. It outlasts the node's membership, because a removed node may be started again.
type TableRecord struct {
	Filled bool     `json:"filled,omitempty"` // the replica has entries
	With   []string `json:"with,omitempty"`   // IDs of the other nodes that have all of them, sorted
	// Outdated, unless 0, says that the replica may have missed the deletions before this time, in Unix nanoseconds.
	Outdated int64 `json:"outdated,omitempty"`
	Removed  bool  `json:"removed,omitempty"` // it missed them because its node was no member
	// Stopped says that the node wrote the record as it stopped, after its last client had gone.
	Stopped bool `json:"stopped,omitempty"`
	// Silent is set by the others when the node stops answering. It may be cut off, and accept entries that it cannot record.
	Silent bool `json:"silent,omitempty"`
}

// RecordTable returns the command that stores a node's TableRecord.
func RecordTable(node string, r TableRecord) Command {
	return PutGlobalParameter{Parameter: GlobalParameter{Name: tablePrefix + node, Value: mustJSON(r)}}
}

// TableOf returns the record of the node with the given ID. It is zero until the node uses its table.
func (v *View) TableOf(node string) (r TableRecord) {
	if p, exists := v.globals.get(tablePrefix + node); exists {
		_ = json.Unmarshal(p.Value, &r) // RecordTable has encoded it
	}
	return r
}

// tableLossParameter names the global parameter with the result of TableLostAt. No node has that ID.
const tableLossParameter = tablePrefix + "lost-writes"

// RecordTableLoss returns the command that sets the result of TableLostAt.
func RecordTableLoss(at int64) Command {
	return PutGlobalParameter{Parameter: GlobalParameter{Name: tableLossParameter, Value: mustJSON(at)}}
}

// TableLostAt returns when the table may last have lost writes that only one node had, in Unix nanoseconds, or 0.
func (v *View) TableLostAt() (at int64) {
	p, exists := v.globals.get(tableLossParameter)
	if exists {
		_ = json.Unmarshal(p.Value, &at) // RecordTableLoss has encoded it
	}
	return at
}

// HoldsTableAlone reports whether a node has entries of the table that no member which stays is known to have.
func (v *View) HoldsTableAlone(node string) bool {
	r := v.TableOf(node)
	for _, id := range r.With {
		if n, member := v.Node(id); member && !n.Leaving {
			return false
		}
	}
	return r.Filled && !r.Removed
}
