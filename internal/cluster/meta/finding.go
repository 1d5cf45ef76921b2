package meta

import (
	"encoding/json"
	"strings"
)

// The prefixes of the global parameters that hold a record about a finding. The finding's ID follows.
const (
	MutedPrefix     = "internal_muted_"
	AnnouncedPrefix = "internal_announced_" // to the webhook
)

// StandbyPrefix begins the name of the global parameter that holds the last report of a standby. The standby's ID follows.
// It begins with ImportRecordPrefix so that it is neither listed nor exported.
const StandbyPrefix = ImportRecordPrefix + "standby_"

// IsFindingRecord reports whether a global parameter holds a record about a finding, or a standby's report, from which
// findings are made.
func IsFindingRecord(name string) bool {
	return strings.HasPrefix(name, MutedPrefix) || strings.HasPrefix(name, AnnouncedPrefix) || strings.HasPrefix(name, StandbyPrefix)
}

// FindingRecords decodes the records with a prefix, by the IDs of their findings. It skips those that are not a T.
func FindingRecords[T any](v *View, prefix string) map[string]T {
	records := map[string]T{}
	for p := range v.globals.all() {
		id, matches := strings.CutPrefix(p.Name, prefix)
		if !matches {
			continue
		}
		var record T
		err := json.Unmarshal(p.Value, &record)
		if err == nil {
			records[id] = record
		}
	}
	return records
}
