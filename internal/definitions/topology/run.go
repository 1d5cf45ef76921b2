package topology

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"amqpd/internal/api/nodeclient"
)

// API sends a request to a node's HTTP API with body as JSON, and decodes the response into answer. Both may be nil.
type API func(method, path string, body, answer any) error

// Plan asks the node for the plan of a request.
func (api API) Plan(r *Request) (*Plan, error) {
	p := new(Plan)
	return p, api(http.MethodPost, "/api/topology/plan", r, p)
}

// Export asks the node for the topology of a virtual host.
func (api API) Export(vhost string) (*Export, error) {
	x := new(Export)
	return x, api(http.MethodGet, nodeclient.Path("topology", "export", vhost), nil, x)
}

// Run carries out a plan. It stops at the first step that fails.
func (api API) Run(r *Request, p *Plan) error {
	// The objects are claimed before they are created, so that an interrupted run leaves none without an owner. A virtual host
	// holds its own records, so it must exist first. The last claim forgets what was deleted.
	stages := []func(Step) bool{
		func(s Step) bool { return s.Section == Vhosts },
		func(s Step) bool { return s.Section != Vhosts && !s.OfCaller },
		func(s Step) bool { return s.OfCaller && s.Section != Users },
		func(s Step) bool { return s.OfCaller && s.Section == Users },
	}
	done := 0
	for stage, includes := range stages {
		for _, s := range p.Steps {
			if !includes(s) {
				continue
			}
			if err := api.make(s); err != nil {
				return fmt.Errorf("stopped after %d of %d changes, at the %s: %w", done, len(p.Steps), s.Object, err)
			}
			done++
		}
		if stage == 0 || (stage == 1 && p.Count(Delete) > 0) {
			if err := api(http.MethodPut, "/api/topology/ownership", r, nil); err != nil {
				return fmt.Errorf("stopped after %d of %d changes, while recording what %q owns: %w", done, len(p.Steps), r.Name, err)
			}
		}
	}
	return nil
}

func (api API) make(s Step) error {
	if s.Action == Delete {
		err := api.delete(s)
		if nodeclient.HasStatus(err, http.StatusNotFound) && api.lacks(s.Object) { // a queue whose node is down is not found either
			return nil
		}
		return err
	}
	switch {
	case s.Section == Bindings:
		return api(http.MethodPost, s.path(), s.declarationBody(), nil)
	case s.Section == Queues && s.Action == Change:
		arguments, remove := s.ArgumentChanges()
		for _, name := range remove {
			arguments[name] = nil
		}
		return api(http.MethodPatch, s.path()+"/arguments", Table{"arguments": arguments}, nil)
	case s.Section == Queues, s.Section == Exchanges:
		return api(http.MethodPut, s.path(), s.declarationBody(), nil)
	case s.Section == Vhosts:
		return api.putVhost(s)
	case s.Section == Users:
		return api.putUser(s)
	}
	return api(http.MethodPut, s.path(), s.Fields, nil)
}

// declarationBody returns the body that declares a queue, an exchange or a binding. A client can give an argument no value, as
// in a binding that matches any value of a header, but the HTTP API takes null for that only on request.
func (o Object) declarationBody() Table {
	body := maps.Clone(o.Declaration())
	body["allow_null"] = true
	return body
}

// lacks reports whether an object that could not be deleted is gone already.
func (api API) lacks(o Object) bool {
	return o.Section != Queues || nodeclient.HasStatus(api(http.MethodGet, o.path()+"?columns=name", nil, nil), http.StatusNotFound)
}

func (api API) putVhost(s Step) error {
	if err := api(http.MethodPut, s.path(), s.Fields, nil); err != nil {
		return err
	}
	was, is := s.Before["protected_from_deletion"] == true, s.Fields["protected_from_deletion"] == true
	switch {
	case was == is:
		return nil
	case is:
		return api(http.MethodPost, s.path()+"/deletion/protection", nil, nil)
	}
	return api(http.MethodDelete, s.path()+"/deletion/protection", nil, nil)
}

func (api API) putUser(s Step) error {
	for _, limit := range slices.Sorted(maps.Keys(table(s.Before["limits"]))) {
		if _, stays := s.Table("limits")[limit]; stays {
			continue
		}
		if err := api(http.MethodDelete, nodeclient.Path("user-limits", s.Name(), limit), nil, nil); err != nil {
			return err
		}
	}
	return api(http.MethodPut, s.path(), s.Fields, nil)
}

func (api API) delete(s Step) error {
	path := s.path()
	switch {
	case s.Section == Bindings:
		return api.unbind(s.Object)
	case s.Section == TopicPermissions:
		path = nodeclient.Path("topic-permissions", s.Vhost(), s.Text("user"), s.Text("exchange"))
	case s.Section == Exchanges: // somebody may have bound it since the plan
		path += "?if-unused=true"
	case s.Section == Queues && !s.Discards:
		path += "?if-empty=true&strict=true&if-unused=true"
	}
	return api(http.MethodDelete, path, nil, nil)
}

// unbind deletes a binding. The API addresses a binding by a key that only the node can compute.
func (api API) unbind(o Object) error {
	var between []Table
	if err := api(http.MethodGet, o.path(), nil, &between); err != nil {
		return err
	}
	id := o.id()
	for _, fields := range between {
		if (Object{Section: Bindings, Fields: fields}).id() != id {
			continue
		}
		if err := api(http.MethodDelete, o.path(text(fields["properties_key"])), nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// path returns the path of an object in the HTTP API, with further segments.
func (o Object) path(more ...string) string {
	var parts []string
	switch {
	case o.Section == Vhosts, o.Section == Users:
		parts = []string{o.Section, o.Name()}
	case o.Section == Permissions:
		parts = []string{"permissions", o.Vhost(), o.Text("user")}
	case o.Section == TopicPermissions:
		parts = []string{"topic-permissions", o.Vhost(), o.Text("user")}
	case o.Section == GlobalParameters:
		parts = []string{"global-parameters", o.Name()}
	case o.Section == Bindings:
		parts = []string{"bindings", o.Vhost(), "e", o.Text("source"), o.Text("destination_type")[:1], o.Text("destination")}
	case o.Section == Parameters:
		parts = []string{"parameters", o.Text("component"), o.Vhost(), o.Name()}
	default:
		parts = []string{o.Section, o.Vhost(), o.Name()}
	}
	return nodeclient.Path(append(parts, more...)...)
}
