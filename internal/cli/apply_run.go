package cli

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/definitions/document"
	"amqpd/internal/definitions/topology"
)

// topologyAPI makes the requests of amqpd apply and amqpd export. The function sends a request to a node's HTTP API
// with body as JSON, and decodes the response into answer. Both may be nil.
type topologyAPI func(method, path string, body, answer any) error

// Plan asks the node for the plan of a request.
func (api topologyAPI) Plan(r *topology.Request) (*topology.Plan, error) {
	p := new(topology.Plan)
	return p, api(http.MethodPost, "/api/topology/plan", r, p)
}

// Export asks the node for the topology of a virtual host.
func (api topologyAPI) Export(vhost string) (*topology.Export, error) {
	x := new(topology.Export)
	return x, api(http.MethodGet, nodeclient.Path("topology", "export", vhost), nil, x)
}

// Run carries out a plan. It stops at the first step that fails.
func (api topologyAPI) Run(r *topology.Request, p *topology.Plan) error {
	// The objects are claimed before they are created, so that an interrupted run leaves none without an owner. A virtual host
	// holds its own records, so it must exist first. The last claim forgets what was deleted.
	stages := []func(topology.Step) bool{
		func(s topology.Step) bool { return s.Section == document.Vhosts },
		func(s topology.Step) bool { return s.Section != document.Vhosts && !s.OfCaller },
		func(s topology.Step) bool { return s.OfCaller && s.Section != document.Users },
		func(s topology.Step) bool { return s.OfCaller && s.Section == document.Users },
	}
	done, goesWithItsQueue := 0, p.GoesWithItsQueue()
	for stage, includes := range stages {
		for _, s := range p.Steps {
			if !includes(s) || goesWithItsQueue(s) {
				continue
			}
			if err := api.make(s); err != nil {
				return fmt.Errorf("stopped after %d of %d changes, at the %s: %w", done, len(p.Steps), s.Object, err)
			}
			done++
		}
		if stage == 0 || (stage == 1 && p.Count(topology.Delete) > 0) {
			if err := api(http.MethodPut, "/api/topology/ownership", r, nil); err != nil {
				return fmt.Errorf("stopped after %d of %d changes, while recording what %q owns: %w", done, len(p.Steps), r.Name, err)
			}
		}
	}
	return nil
}

func (api topologyAPI) make(s topology.Step) error {
	if s.Action == topology.Delete {
		err := api.delete(s)
		if nodeclient.HasStatus(err, http.StatusNotFound) && api.lacks(s.Object) { // a queue whose node is down is not found either
			return nil
		}
		return err
	}
	switch {
	case s.Section == document.Bindings:
		return api(http.MethodPost, pathOfObject(s.Object), declarationBody(s.Object), nil)
	case s.Section == document.Queues && s.Action == topology.Change:
		arguments, remove := s.ArgumentChanges()
		for _, name := range remove {
			arguments[name] = nil
		}
		return api(http.MethodPatch, pathOfObject(s.Object)+"/arguments", topology.Table{"arguments": arguments}, nil)
	case s.Section == document.Queues, s.Section == document.Exchanges:
		return api(http.MethodPut, pathOfObject(s.Object), declarationBody(s.Object), nil)
	case s.Section == document.Vhosts:
		return api.putVhost(s)
	case s.Section == document.Users:
		return api.putUser(s)
	}
	return api(http.MethodPut, pathOfObject(s.Object), s.Fields, nil)
}

// declarationBody returns the body that declares a queue, an exchange or a binding. A client can give an argument no value, as
// in a binding that matches any value of a header, but the HTTP API takes null for that only on request.
func declarationBody(o topology.Object) topology.Table {
	body := maps.Clone(o.Declaration())
	body["allow_null"] = true
	return body
}

// lacks reports whether an object that could not be deleted is gone already.
func (api topologyAPI) lacks(o topology.Object) bool {
	return o.Section != document.Queues || nodeclient.HasStatus(api(http.MethodGet, pathOfObject(o)+"?columns=name", nil, nil), http.StatusNotFound)
}

func (api topologyAPI) putVhost(s topology.Step) error {
	if err := api(http.MethodPut, pathOfObject(s.Object), s.Fields, nil); err != nil {
		return err
	}
	was, is := s.Before["protected_from_deletion"] == true, s.Fields["protected_from_deletion"] == true
	switch {
	case was == is:
		return nil
	case is:
		return api(http.MethodPost, pathOfObject(s.Object)+"/deletion/protection", nil, nil)
	}
	return api(http.MethodDelete, pathOfObject(s.Object)+"/deletion/protection", nil, nil)
}

func (api topologyAPI) putUser(s topology.Step) error {
	for _, limit := range slices.Sorted(maps.Keys(document.TableOf(s.Before["limits"]))) {
		if _, stays := s.Table("limits")[limit]; stays {
			continue
		}
		if err := api(http.MethodDelete, nodeclient.Path("user-limits", s.Name(), limit), nil, nil); err != nil {
			return err
		}
	}
	return api(http.MethodPut, pathOfObject(s.Object), s.Fields, nil)
}

func (api topologyAPI) delete(s topology.Step) error {
	path := pathOfObject(s.Object)
	switch {
	case s.Section == document.Bindings:
		return api.unbind(s.Object)
	case s.Section == document.TopicPermissions:
		path = nodeclient.Path("topic-permissions", s.Vhost(), s.Text("user"), s.Text("exchange"))
	case s.Section == document.Exchanges: // somebody may have bound it since the plan
		path += "?if-unused=true"
	case s.Section == document.Queues && !s.Discards:
		path += "?if-empty=true&strict=true&if-unused=true"
	}
	return api(http.MethodDelete, path, nil, nil)
}

// unbind deletes a binding. The API addresses a binding by a key that only the node can compute.
func (api topologyAPI) unbind(o topology.Object) error {
	var between []topology.Table
	if err := api(http.MethodGet, pathOfObject(o), nil, &between); err != nil {
		return err
	}
	for _, fields := range between {
		if !o.Is(topology.Object{Section: document.Bindings, Fields: fields}) {
			continue
		}
		if err := api(http.MethodDelete, pathOfObject(o, document.Text(fields["properties_key"])), nil, nil); err != nil {
			return err
		}
	}
	return nil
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
