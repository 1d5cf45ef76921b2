package meta

import "strconv"

// Data that nodes keep outside the definitions must not pass from a deleted virtual host to a new one of
// the same name, even on a node that misses both changes. Vhost.Birth tells the two apart. It stays 0
// until there is such data, because earlier releases cannot read it.

// birthsParameter names the global parameter with the last Vhost.Birth that was assigned.
const birthsParameter = "internal_vhost_births"

// CountBirths returns the command after which each new virtual host gets a higher Birth. Every member of
// the cluster must know that field.
func CountBirths() Command {
	return PutGlobalParameter{Parameter: GlobalParameter{Name: birthsParameter, Value: []byte("0")}}
}

// CountsBirths reports whether CountBirths has been applied.
func (v *View) CountsBirths() bool {
	_, counts := v.globals.get(birthsParameter)
	return counts
}

// nextBirth returns the Birth of a new virtual host.
func (t *txn) nextBirth() uint64 {
	p, counts := t.next.globals.get(birthsParameter)
	if !counts {
		return 0
	}
	last, _ := strconv.ParseUint(string(p.Value), 10, 64)
	next := &GlobalParameter{Name: birthsParameter, Value: strconv.AppendUint(nil, last+1, 10)}
	t.next.globals.put(t.owner, next.Name, next)
	t.next.globalBytes += len(next.Value) - len(p.Value)
	t.store(globalParameterKey(next), next)
	return last + 1
}
