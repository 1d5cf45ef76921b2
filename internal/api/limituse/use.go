package limituse

import (
	"cmp"
	"time"
)

// The scopes of limits.
const (
	Cluster    = "cluster"
	Node       = "node"
	Vhost      = "vhost"
	User       = "user"
	Listener   = "listener"
	Connection = "connection" // a node reports only its fullest
	File       = "file"       // of certificates or revocation lists
)

// The limits of a node's resources.
const (
	Memory    = "memory-limit"
	Disk      = "disk-free-limit"
	OpenFiles = "max-open-files" // set by the operating system
)

// StreamOffsets is the fixed limit on the stored offsets of one stream.
const StreamOffsets = "stream-offsets"

// Key identifies a limit in a cluster.
type Key struct {
	Limit string // the setting or key that changes it, such as "max-connections"
	Scope string // what it applies to
	Name  string // of that, if the scope has several
	Node  string // "" unless it concerns one node
}

// Use is the state of one limit or one date of expiry. Nodes exchange it, so its fields keep their names.
type Use struct {
	Key
	Unit      string // a plural noun: "connections", "bytes". For a date it is what expires: "certificate"
	Used, Max int64
	Margin    int64  // the room at which the limit is near; 0 means a fifth of Max
	Summed    bool   // each node counts a part of Used
	Covered   bool   // another kind of finding reports this limit
	Largest   Holder // zero unless the limit is near

	ValidFrom, ExpiresAt int64 // Unix ms; 0 for a limit
}

// Near reports whether a limit is nearly or fully used. A limit of 0 or 1 never is, because it is meant to be full.
func (u *Use) Near() bool {
	return u.Max > 1 && u.Max-u.Used <= cmp.Or(u.Margin, u.Max/5)
}

// longestNotice is how long before its date an expiry is near, at most.
const longestNotice = 28 * 24 * time.Hour

// ExpiresSoon reports whether a date is near or past at now, in Unix ms. The notice is a tenth of the lifetime, because
// short-lived certificates are renewed before that.
func (u *Use) ExpiresSoon(now int64) bool {
	notice := min((u.ExpiresAt-u.ValidFrom)/10, longestNotice.Milliseconds())
	return u.ExpiresAt != 0 && u.ExpiresAt-now <= max(notice, 0)
}

// Merge combines the lists of several nodes. Of entries with the same key the first counts, plus the others' parts.
func Merge(lists ...[]Use) (all []Use) {
	index := map[Key]int{}
	for _, list := range lists {
		for _, u := range list {
			i, known := index[u.Key]
			switch {
			case !known:
				index[u.Key] = len(all)
				all = append(all, u)
			case u.Summed:
				all[i].Used += u.Used
				all[i].Largest.merge(u.Largest)
			}
		}
	}
	for i := range all {
		if !all[i].Near() {
			all[i].Largest = Holder{}
		}
	}
	return all
}
