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
