package meta

import "encoding/json"

// A node is lost once a new node has taken its name. It stays in the state, without a name, while it has
// the only in-sync replica of a queue.

// lostPrefix, followed by a lost node's ID, names the global parameter that holds its former name. It is
// a parameter because every release can apply and store those.
const lostPrefix = "internal_former_name_of_"

// RecordLost returns the command that records the former name of the lost node with the given ID.
func RecordLost(node, name string) Command {
	text, _ := json.Marshal(name)
	return PutGlobalParameter{Parameter: GlobalParameter{Name: lostPrefix + node, Value: text}}
}

// NameOf returns a node's name for display. For a lost node that is its former name, or its ID if none
// was recorded.
func (v *View) NameOf(n *Node) string {
	if n.Name != "" {
		return n.Name
	}
	name := n.ID
	if p, recorded := v.globals.get(lostPrefix + n.ID); recorded {
		_ = json.Unmarshal(p.Value, &name)
	}
	return name
}

// LostWith returns the lost node that had the only in-sync replica of a queue, if there is one.
func (v *View) LostWith(queue uint64) (*Node, bool) {
	n, led, _ := v.HomeOf(queue)
	return n, n != nil && !led && n.Name == ""
}

// ForgetLost returns the commands that remove the lost nodes on which no queue depends any longer.
func (v *View) ForgetLost() (commands []Command) {
	for n := range v.Nodes() {
		if n.Name != "" || v.inSyncAnywhere(n) {
			continue
		}
		if _, recorded := v.globals.get(lostPrefix + n.ID); recorded {
			commands = append(commands, DeleteGlobalParameter{Name: lostPrefix + n.ID})
		}
		commands = append(commands, ForgetNode{ID: n.ID})
	}
	return commands
}

func (v *View) inSyncAnywhere(n *Node) bool {
	for p := range v.Placements() {
		if p.InSync.Has(n.Number) {
			return true
		}
	}
	return false
}
