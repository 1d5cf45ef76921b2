package restore

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/api/statekinds"
	"amqpd/internal/cluster/meta"
)

// --replace deletes streams and delayed exchanges, because they cannot be purged. Their bindings go with them, and so do the
// auto-delete exchanges that have no other bindings. Those that are newer than the archive must come back too. The command notes
// them on the target before it deletes anything, so that a repeated command finds them after an interruption.

// routing has exchanges and bindings, as sections of a definitions file.
type routing struct {
	Exchanges []json.RawMessage `json:"exchanges,omitempty"`
	Bindings  []json.RawMessage `json:"bindings,omitempty"`
}

// routingFields has the fields that say what an exchange or a binding depends on.
type routingFields struct {
	Vhost, Name, Source, Destination string
	DestinationType                  string `json:"destination_type"`
	AutoDelete                       bool   `json:"auto_delete"`
}

func fieldsOf(item json.RawMessage) (f routingFields) {
	_ = json.Unmarshal(item, &f) // the node has written it
	return f
}

// routingNote returns the path of the note. Its name begins with a prefix that hides it from lists and exports.
func (x *restoration) routingNote() string {
	return nodeclient.Path("global-parameters", meta.RebindPrefix+digest(x.Vhost, x.Queues))
}

// saveRouting notes and returns the exchanges and bindings that the deletion of sources may take along, together with those
// that an interrupted run has noted.
func (x *restoration) saveRouting(sources []archive.Source) (routing, error) {
	var now routing
	var noted struct{ Value routing }
	err := x.call(x.Ctx, http.MethodGet, x.routingNote(), nil, &noted)
	if nodeclient.HasStatus(err, http.StatusNotFound) {
		err = nil
	}
	err = errors.Join(err,
		x.call(x.Ctx, http.MethodGet, "/api/exchanges?columns=vhost,name,type,durable,auto_delete,internal,arguments", nil, &now.Exchanges),
		x.call(x.Ctx, http.MethodGet, "/api/bindings?columns=vhost,source,destination,destination_type,routing_key,arguments", nil, &now.Bindings))
	if err != nil {
		return now, err
	}
	r := endangered(now, sources)
	r.Exchanges, r.Bindings = union(r.Exchanges, noted.Value.Exchanges), union(r.Bindings, noted.Value.Bindings)
	r.Bindings = slices.DeleteFunc(r.Bindings, x.isArchivedBinding())
	if len(r.Exchanges)+len(r.Bindings) == 0 {
		return r, nil
	}
	return r, x.call(x.Ctx, http.MethodPut, x.routingNote(), object{"value": r}, nil)
}

// endangered returns the part of all that depends on sources which are deleted, directly or through auto-delete exchanges.
func endangered(all routing, sources []archive.Source) (r routing) {
	goes := map[archive.Source]bool{}
	for _, s := range sources {
		s.Messages = 0
		goes[s] = statekinds.HolderOf(s).Emptied == statekinds.Recreated
	}
	autoDelete := map[archive.Source]json.RawMessage{}
	for _, item := range all.Exchanges {
		if f := fieldsOf(item); f.AutoDelete {
			autoDelete[statekinds.Exchange.Named(f.Vhost, f.Name)] = item
		}
	}
	rest := slices.Clone(all.Bindings)
	for found := true; found; {
		found = false
		rest = slices.DeleteFunc(rest, func(item json.RawMessage) bool {
			f := fieldsOf(item)
			from, to := statekinds.Exchange.Named(f.Vhost, f.Source), statekinds.Stream.Named(f.Vhost, f.Destination)
			if f.DestinationType == "exchange" {
				to = statekinds.Exchange.Named(f.Vhost, f.Destination)
			}
			if f.Source == "" || !(goes[from] || goes[to]) {
				return f.Source == ""
			}
			r.Bindings = append(r.Bindings, item)
			if autoDelete[from] != nil && !goes[from] {
				r.Exchanges = append(r.Exchanges, autoDelete[from])
				goes[from], found = true, true
			}
			return true
		})
	}
	return r
}

// isArchivedBinding returns a function that reports whether the plan brings a binding back anyway. Leaving those out keeps the
// note small.
func (x *restoration) isArchivedBinding() func(json.RawMessage) bool {
	planned := map[string]bool{}
	bindings, _ := x.plan.Definitions["bindings"].([]any)
	for _, binding := range bindings {
		planned[digest(binding)] = true
	}
	return func(item json.RawMessage) bool { return planned[canonical(item)] }
}

// canonical returns the same text for two items with the same fields.
func canonical(item json.RawMessage) string {
	var fields object
	_ = json.Unmarshal(item, &fields) // the node has written it
	return digest(fields)
}

func union(list, more []json.RawMessage) []json.RawMessage {
	has := map[string]bool{}
	return slices.DeleteFunc(append(list, more...), func(item json.RawMessage) bool {
		key := canonical(item)
		had := has[key]
		has[key] = true
		return had
	})
}

// rebind brings back what saveRouting has noted, and deletes the note.
func (x *restoration) rebind(noted routing) error {
	if len(noted.Exchanges)+len(noted.Bindings) == 0 {
		return nil
	}
	definitions, _ := json.Marshal(noted) // what was decoded can be encoded
	err := x.importDefinitions(x.Ctx, definitions)
	if err != nil {
		return fmt.Errorf("cannot bring back the bindings that are newer than the archive: %w", err)
	}
	err = x.call(x.Ctx, http.MethodDelete, x.routingNote(), nil, nil)
	if nodeclient.HasStatus(err, http.StatusNotFound) { // an earlier attempt has deleted it
		return nil
	}
	return err
}
