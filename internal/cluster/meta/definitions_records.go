package meta

import (
	"encoding/json"
	"iter"
	"strings"
)

// AppliedGlobalPrefix, followed by a name of amqpd apply, names the global parameter that says which objects of the whole
// broker that name owns. Every release hides a parameter with this prefix from lists and exports.
const AppliedGlobalPrefix = ImportRecordPrefix + "by_"

// StartLoginsPrefix begins the names of the global parameters that say which logins the definitions of the last start had.
const StartLoginsPrefix = ImportRecordPrefix + "start_"

// SectionRecords is the section of an archive's definitions that has its ArchivedRecords. An import ignores the section.
const SectionRecords = "amqpd_records"

// ArchivedRecord is something that the cluster has learned about its definitions, and that a restore brings back with them.
// It has either Owner and Owned, or Attended, or PausedShovel.
type ArchivedRecord struct {
	Vhost string `json:"vhost,omitempty"` // "" for the objects of the whole broker

	Owner string          `json:"owner,omitempty"` // a name of amqpd apply
	Owned json.RawMessage `json:"owned,omitempty"` // the objects that it owns, as package topology writes them

	Attended string `json:"attended,omitempty"` // a queue that has had a consumer

	PausedShovel string `json:"paused_shovel,omitempty"` // a shovel that an operator has paused
}

func (v *View) archivedRecords() iter.Seq[ArchivedRecord] {
	return func(yield func(ArchivedRecord) bool) {
		for p := range v.globalsWithPrefix(AppliedGlobalPrefix) {
			if !yield(ArchivedRecord{Owner: strings.TrimPrefix(p.Name, AppliedGlobalPrefix), Owned: p.Value}) {
				return
			}
		}
		for vhost := range v.Vhosts() {
			for p := range v.Parameters(vhost.Name) {
				owner, isRecord := strings.CutPrefix(p.Name, AppliedPrefix)
				if isRecord && p.Component == ComponentChecked && !yield(ArchivedRecord{Vhost: vhost.Name, Owner: owner, Owned: p.Value}) {
					return
				}
				if v.IsPausedShovel(p) && !yield(ArchivedRecord{Vhost: vhost.Name, PausedShovel: p.Name}) {
					return
				}
			}
		}
		for _, id := range v.Attended() {
			q, exists := v.QueueByID(id)
			if exists && !yield(ArchivedRecord{Vhost: q.Vhost, Attended: q.Name}) {
				return
			}
		}
	}
}
