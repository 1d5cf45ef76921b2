package cli

import (
	"maps"
	"net/http"
	"slices"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/topology"
)

// This file says with which requests to the HTTP API amqpd apply makes a step.

type apiCall = topology.Call[topology.Table]

// callsOf returns the requests for a step that does not delete a binding.
func callsOf(s topology.Step) []apiCall {
	path := pathOfObject(s.Object)
	put := apiCall{Method: http.MethodPut, Path: path, Body: s.Fields}
	switch {
	case s.Action == topology.Delete:
		return []apiCall{{Method: http.MethodDelete, Path: pathOfDeletion(s)}}
	case s.Section == document.Bindings:
		return []apiCall{{Method: http.MethodPost, Path: path, Body: declarationBody(s.Object)}}
	case s.Section == document.Queues && s.Action == topology.Change:
		arguments, remove := s.ArgumentChanges()
		for _, name := range remove {
			arguments[name] = nil
		}
		return []apiCall{{Method: http.MethodPatch, Path: path + "/arguments", Body: topology.Table{"arguments": arguments}}}
	case s.Section == document.Queues, s.Section == document.Exchanges:
		put.Body = declarationBody(s.Object)
	case s.Section == document.Vhosts:
		return append([]apiCall{put}, protectionCalls(s)...)
	case s.Section == document.Users:
		return append(limitCalls(s), put)
	}
	return []apiCall{put}
}

// declarationBody returns the body that declares a queue, an exchange or a binding, without the fields that have no effect
// there. A client can give an argument no value, as in a binding that matches any value of a header, but the HTTP API takes null
// for that only on request.
func declarationBody(o topology.Object) topology.Table {
	fields, body := o.Declaration(), topology.Table{}
	for _, name := range []string{"type", "durable", "auto_delete", "internal", "routing_key"} {
		if value, has := fields[name]; has && value != false {
			body[name] = value
		}
	}
	if arguments, _ := fields["arguments"].(topology.Table); len(arguments) > 0 {
		body["arguments"], body["allow_null"] = arguments, true
	}
	return body
}

// protectionCalls returns the request that changes whether a virtual host is protected from deletion, if the step does that.
func protectionCalls(s topology.Step) []apiCall {
	path := pathOfObject(s.Object, "deletion", "protection")
	was, is := s.Before["protected_from_deletion"] == true, s.Fields["protected_from_deletion"] == true
	switch {
	case was == is:
		return nil
	case is:
		return []apiCall{{Method: http.MethodPost, Path: path}}
	}
	return []apiCall{{Method: http.MethodDelete, Path: path}}
}

// limitCalls returns the requests that clear the limits which a step takes from a user.
func limitCalls(s topology.Step) (calls []apiCall) {
	for _, limit := range slices.Sorted(maps.Keys(document.TableOf(s.Before["limits"]))) {
		if _, stays := s.Table("limits")[limit]; !stays {
			calls = append(calls, apiCall{Method: http.MethodDelete, Path: nodeclient.Path("user-limits", s.Name(), limit)})
		}
	}
	return calls
}

func pathOfDeletion(s topology.Step) string {
	path := pathOfObject(s.Object)
	switch {
	case s.Section == document.TopicPermissions:
		return pathOfObject(s.Object, s.Text("exchange"))
	case s.Section == document.Exchanges: // somebody may have bound it since the plan
		return path + "?if-unused=true"
	case s.Section == document.Queues && !s.Discards:
		return path + "?if-empty=true&strict=true&if-unused=true"
	}
	return path
}

// pathOfObject returns the path of an object in the HTTP API, with further segments.
func pathOfObject(o topology.Object, more ...string) string {
	var parts []string
	switch {
	case o.Section == document.Vhosts, o.Section == document.Users:
		parts = []string{o.Section, o.Name()}
	case o.Section == document.Permissions:
		parts = []string{"permissions", o.Vhost(), o.Text("user")}
	case o.Section == document.TopicPermissions:
		parts = []string{"topic-permissions", o.Vhost(), o.Text("user")}
	case o.Section == document.GlobalParameters:
		parts = []string{"global-parameters", o.Name()}
	case o.Section == document.Bindings:
		parts = []string{"bindings", o.Vhost(), "e", o.Text("source"), o.Text("destination_type")[:1], o.Text("destination")}
	case o.Section == document.Parameters:
		parts = []string{"parameters", o.Text("component"), o.Vhost(), o.Name()}
	default:
		parts = []string{o.Section, o.Vhost(), o.Name()}
	}
	return nodeclient.Path(append(parts, more...)...)
}
