package archive

import (
	"encoding/json"
	"hash/crc32"
	"time"
)

// The versions of the layout. A reader refuses later ones, so an archive has the lowest that it can.
const (
	plainFormat     = 1
	streamsFormat   = 2
	detailsFormat   = 3
	retainedFormat  = 4
	clientsFormat   = 5
	incrementFormat = 6
)

// The names of the members.
const (
	manifestName    = "manifest.json"
	definitionsName = "definitions.json"
	blockName       = "messages/%d/%d"
	summaryName     = "summary.json"
)

// MaxBlock limits a block, in bytes. It has room for the largest message with its headers.
const MaxBlock = 514 << 20

// FullBlock is the size, in bytes, at which a writer ends a block. A larger message has a block of its own. A restore sends at
// most 1 MB in a request, so with this size a usual block needs one request, and the node need not put parts together.
const FullBlock = 960 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Manifest describes a backup.
type Manifest struct {
	Format  int       `json:"format"`
	Created time.Time `json:"created"`
	Cluster string    `json:"cluster"`
	Sources []Source  `json:"sources"`
	// Vhost is set if the archive has only that virtual host, without users and global parameters.
	Vhost string `json:"vhost,omitempty"`
	// Details means that messages may have a due time or a key, and that there may be remembered keys.
	Details bool `json:"details,omitempty"`
	// Missing names what the backup lacks because a node was down.
	Missing []string `json:"missing,omitempty"`
	// Positions says how far shovels had read the streams of other brokers, before any queue was saved.
	Positions map[string]json.RawMessage `json:"positions,omitempty"`
	// StateOnly marks an export for a migration. It has no messages of queues, streams or exchanges, and is no backup.
	StateOnly bool `json:"state_only,omitempty"`
	// Increment marks the answer to a standby, which is no backup either (increment.go).
	Increment *Increment `json:"increment,omitempty"`
}

// Covers reports whether the archive has a virtual host, if that exists.
func (m *Manifest) Covers(vhost string) bool { return m.Vhost == "" || m.Vhost == vhost }

// Messages returns the number of messages in all sources.
func (m *Manifest) Messages() (n int64) {
	for i := range m.Sources {
		n += m.Sources[i].Messages
	}
	return n
}

// Source is a queue, a stream, a delayed exchange, or the retained messages, wills or sessions of a virtual host.
type Source struct {
	Vhost    string `json:"vhost"`
	Name     string `json:"name"`
	Exchange bool   `json:"exchange,omitempty"`
	Stream   bool   `json:"stream,omitempty"`
	Retained bool   `json:"retained,omitempty"`
	Wills    bool   `json:"wills,omitempty"`
	Sessions bool   `json:"sessions,omitempty"`
	Messages int64  `json:"messages"`
}

// InTable reports whether the source has named entries in place of a sequence of messages.
func (s Source) InTable() bool { return s.Retained || s.Wills || s.Sessions }

// String names the source as error messages do.
func (s Source) String() string {
	switch {
	case s.Wills:
		return "the delayed wills in vhost '" + s.Vhost + "'"
	case s.Sessions:
		return "the session states in vhost '" + s.Vhost + "'"
	case s.Retained:
		return "the retained messages in vhost '" + s.Vhost + "'"
	}
	kind := "queue"
	if s.Exchange {
		kind = "exchange"
	} else if s.Stream {
		kind = "stream"
	}
	return kind + " '" + s.Name + "' in vhost '" + s.Vhost + "'"
}

// summary is the last member.
type summary struct {
	Checksum uint32 `json:"crc32c"`
	// Unreadable counts, by source, the messages of the manifest that were damaged on their node's disk.
	Unreadable map[int]int64 `json:"unreadable,omitempty"`
	// Expired counts those that left a stream or were no longer retained during the backup.
	Expired map[int]int64 `json:"expired,omitempty"`
	Error   string        `json:"error,omitempty"`
}
