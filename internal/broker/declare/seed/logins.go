package seed

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/textfile"
)

// A node imports its definitions at every start, because people rely on that to get their queues back. Logins are different. An
// operator who deletes a user or changes a password does not expect a restart to undo that. So the cluster records the users and
// permissions of the files, and a start imports only the entries that are new or have changed since the last start.

const (
	keyBytes = 8
	// digestBytes is short, so that the digest of an entry with a password in plain text cannot confirm a guess of that password.
	digestBytes = 4
	// partEntries keeps a part of the record below the limit for a parameter.
	partEntries = 50_000
)

// Logins decides which users and permissions a start imports.
type Logins struct {
	last, now map[string]string // the digests of entries, by their keys
	created   map[string]bool   // the keys of the users and virtual hosts that this start has created
}

// NewLogins reads the record of the last start.
func NewLogins(view *meta.View) *Logins {
	l := &Logins{last: map[string]string{}, now: map[string]string{}, created: map[string]bool{}}
	for _, part := range meta.FindingRecords[[]byte](view, meta.StartLoginsPrefix) {
		for entry := range slices.Chunk(part, keyBytes+digestBytes) {
			at := min(keyBytes, len(entry))
			l.last[string(entry[:at])] = string(entry[at:])
		}
	}
	return l
}

func keyOf(names ...string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", names))
	return string(sum[:keyBytes])
}

func userKey(name string) string              { return keyOf("user", name) }
func vhostKey(name string) string             { return keyOf("vhost", name) }
func permissionKey(user, vhost string) string { return keyOf("permission", user, vhost) }
func topicKey(user, vhost, exchange string) string {
	return keyOf("topic permission", user, vhost, exchange)
}

// note adds the entries of a file to the record. The digests come from the file, because a password in
// plain text gets another hash at each import.
func (l *Logins) note(file []byte) {
	type entries []map[string]any
	var sections struct {
		Users, Permissions entries
		Topics             entries `json:"topic_permissions"`
	}
	plain, _ := textfile.JSON(file)      // the import has read it
	_ = json.Unmarshal(plain, &sections) // an entry that is not noted is imported
	add := func(list entries, key func(field func(string) string) string) {
		for _, entry := range list {
			text, _ := json.Marshal(entry) // what was decoded can be encoded
			sum := sha256.Sum256(text)
			l.now[key(func(name string) string { return fmt.Sprint(entry[name]) })] = string(sum[:digestBytes])
		}
	}
	add(sections.Users, func(field func(string) string) string { return userKey(field("name")) })
	add(sections.Permissions, func(field func(string) string) string { return permissionKey(field("user"), field("vhost")) })
	add(sections.Topics, func(field func(string) string) string {
		return topicKey(field("user"), field("vhost"), field("exchange"))
	})
}

func (l *Logins) isUnchanged(key string) bool { return l.last[key] != "" && l.last[key] == l.now[key] }

// Filter removes from the commands of a file those for logins that the file had at the last start too, and those for users who
// stay deleted, whose names it returns. A permission does come back together with its user or its virtual host.
func (l *Logins) Filter(view *meta.View, file []byte, commands []meta.Command) (rest []meta.Command, deleted []string) {
	l.note(file)
	lacks := func(user string) bool {
		_, exists := view.User(user)
		return !exists && !l.created[userKey(user)]
	}
	skips := func(key, user, vhost string) bool {
		returns := l.created[userKey(user)] || l.created[vhostKey(vhost)]
		return lacks(user) || (l.isUnchanged(key) && !returns)
	}
	rest = slices.DeleteFunc(commands, func(command meta.Command) bool {
		switch c := command.(type) {
		case meta.PutVhost:
			_, exists := view.Vhost(c.Vhost.Name)
			l.created[vhostKey(c.Vhost.Name)] = l.created[vhostKey(c.Vhost.Name)] || !exists
		case meta.PutUser:
			key, isMissing := userKey(c.User.Name), lacks(c.User.Name)
			if l.isUnchanged(key) && isMissing {
				deleted = append(deleted, c.User.Name)
			}
			l.created[key] = l.created[key] || (isMissing && !l.isUnchanged(key))
			return l.isUnchanged(key)
		case meta.PutUserLimit:
			return lacks(c.User)
		case meta.PutPermission:
			p := c.Permission
			return skips(permissionKey(p.User, p.Vhost), p.User, p.Vhost)
		case meta.PutTopicPermission:
			p := c.Permission
			return skips(topicKey(p.User, p.Vhost, p.Exchange), p.User, p.Vhost)
		}
		return false
	})
	return rest, deleted
}

// Record returns the commands that store the entries of this start's files, or none if those are stored already.
func (l *Logins) Record(view *meta.View) (commands []meta.Command) {
	if maps.Equal(l.last, l.now) {
		return nil
	}
	stale := meta.FindingRecords[[]byte](view, meta.StartLoginsPrefix)
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(l.now)), partEntries) {
		var part []byte
		for _, key := range keys {
			part = append(append(part, key...), l.now[key]...)
		}
		number := fmt.Sprint(len(commands))
		value, _ := json.Marshal(part) // bytes can always be encoded
		commands = append(commands, meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: meta.StartLoginsPrefix + number, Value: value}})
		delete(stale, number)
	}
	for number := range stale {
		commands = append(commands, meta.DeleteGlobalParameter{Name: meta.StartLoginsPrefix + number})
	}
	return commands
}
