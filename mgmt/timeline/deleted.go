package timeline

import (
	"encoding/json"
	"slices"

	"amqpd/internal/api/audit"
)

// Permissions name a virtual host, and a new virtual host may have the name of a deleted one that belonged to another tenant.
// So only administrators see what happened in a virtual host before its name was last deleted.

// noteDeletion adds a record to p.Deleted if the record is the deletion of a virtual host whose name the viewer may enter.
func (p *Part) noteDeletion(r *audit.Record, v *Viewer) {
	if v.Administrator || r.Action != "vhost.delete" || isRefusal(r) || !v.MayEnter(r.Vhost) {
		return
	}
	if p.Deleted == nil {
		p.Deleted = map[string]int64{}
	}
	p.Deleted[r.Vhost] = max(p.Deleted[r.Vhost], r.Time.UnixMilli())
}

// hasDeletedSince reports whether the part's node deleted a virtual host at or after a time in Unix ms.
func (p *Part) hasDeletedSince(vhost string, at int64) bool {
	deleted, ok := p.Deleted[vhost]
	return ok && deleted >= at
}

// began returns the time of a record in Unix ms, or for a finding the time at which the finding began. The end of a finding
// is recorded some seconds after its virtual host was deleted, but still belongs to that virtual host.
func began(r *audit.Record) int64 {
	var n note
	if isFinding(r) && json.Unmarshal([]byte(r.Data), &n) == nil {
		return n.Since
	}
	return r.Time.UnixMilli()
}

// dropDeleted removes the entries of deleted virtual hosts from all parts. Read cannot do that alone, because only the node
// through which a virtual host was deleted has a record of the deletion.
func dropDeleted(parts []Part) {
	for i := range parts {
		parts[i].Entries = slices.DeleteFunc(parts[i].Entries, func(e Entry) bool {
			return slices.ContainsFunc(parts, func(p Part) bool { return p.hasDeletedSince(e.Vhost, e.Began) })
		})
	}
}
