package meta

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// attendedPrefix, followed by a page number, names a global parameter that lists the IDs of durable queues that have had a
// consumer. It begins with AnnouncedPrefix so that it is neither listed nor exported. The value is a JSON array, which
// FindingRecords skips.
const attendedPrefix = "internal_announced_attended_"

// mirroredPrefix is like attendedPrefix, for the durable queues that have lost their replicas to a change of policies.
const mirroredPrefix = "internal_announced_mirrored_"

// idsPerPage is the range of queue IDs in one parameter. It bounds the write for one more queue.
const idsPerPage = 1024

// idPages returns the IDs that are stored with a prefix, by the names of their parameters.
func (v *View) idPages(prefix string) map[string][]uint64 {
	pages := map[string][]uint64{}
	for p := range v.globals.from(prefix) {
		if !strings.HasPrefix(p.Name, prefix) {
			break
		}
		var ids []uint64
		_ = json.Unmarshal(p.Value, &ids) // recordIDs replaces an invalid page
		pages[p.Name] = ids
	}
	return pages
}

// Attended returns the IDs that RecordAttended has stored. Some of their queues may have been deleted since.
func (v *View) Attended() []uint64 { return v.recordedIDs(attendedPrefix) }

// WasAttended reports whether Attended has an ID. It reads only that ID's page.
func (v *View) WasAttended(id uint64) bool {
	page, _ := v.globals.get(attendedPrefix + strconv.FormatUint(id/idsPerPage, 10))
	if page == nil {
		return false
	}
	wanted := strconv.AppendUint(nil, id, 10)
	for number := range bytes.SplitSeq(bytes.Trim(page.Value, "[]"), []byte(",")) {
		if bytes.Equal(number, wanted) {
			return true
		}
	}
	return false
}

// OnceMirrored returns the IDs that RecordOnceMirrored has stored. Some of their queues may have been deleted since.
func (v *View) OnceMirrored() []uint64 { return v.recordedIDs(mirroredPrefix) }

func (v *View) recordedIDs(prefix string) (ids []uint64) {
	for _, page := range v.idPages(prefix) {
		ids = append(ids, page...)
	}
	return ids
}

// RecordAttended returns the commands that replace the stored IDs with those among ids that belong to durable queues.
// ids must be sorted. There are no commands if nothing changes.
func (v *View) RecordAttended(ids []uint64) []Command { return v.recordIDs(attendedPrefix, ids) }

// RecordOnceMirrored is like RecordAttended, for queues that have lost their replicas.
func (v *View) RecordOnceMirrored(ids []uint64) []Command { return v.recordIDs(mirroredPrefix, ids) }

func (v *View) recordIDs(prefix string, ids []uint64) (commands []Command) {
	pages := map[uint64][]uint64{}
	for _, id := range ids {
		if q, exists := v.QueueByID(id); exists && q.Durable {
			pages[id/idsPerPage] = append(pages[id/idsPerPage], id)
		}
	}
	stored := v.idPages(prefix)
	for number, page := range pages {
		name := prefix + strconv.FormatUint(number, 10)
		if !slices.Equal(page, stored[name]) {
			value, _ := json.Marshal(page) // it has only numbers
			commands = append(commands, PutGlobalParameter{Parameter: GlobalParameter{Name: name, Value: value}})
		}
		delete(stored, name)
	}
	for name := range stored {
		commands = append(commands, DeleteGlobalParameter{Name: name})
	}
	return commands
}
