package meta

// departedPrefix, followed by a node's ID, names the global parameter that keeps that node from joining again.
const departedPrefix = "internal_departed_"

// RecordDeparture returns the command that records the removal of a node which was told to leave and had handed over all its data.
func RecordDeparture(node string) Command {
	return PutGlobalParameter{Parameter: GlobalParameter{Name: departedPrefix + node, Value: []byte("true")}}
}

// Departed reports whether the node with the given ID has left for good.
func (v *View) Departed(node string) bool {
	_, departed := v.globals.get(departedPrefix + node)
	return departed
}
