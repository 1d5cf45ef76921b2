package meta

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
)

// Parameter is a runtime parameter that configures a component in a virtual host. Policies, operator
// policies and limits have their own commands instead.
type Parameter struct {
	Vhost, Component, Name string
	Value                  json.RawMessage // must be valid JSON; the proposer checks this
}

func (p *Parameter) code(c *coder) {
	c.str(&p.Vhost)
	c.str(&p.Component)
	c.str(&p.Name)
	c.bytes((*[]byte)(&p.Value))
}

// ownVhostURI matches a JSON string with a URI that has no host and the query own_vhost=true.
var ownVhostURI = regexp.MustCompile(`"amqp://(/[^"?]*)?\?own_vhost=true"`)

// InOwnVhost returns the parameter of a link with its own virtual host in each URI that has the query own_vhost=true.
//
// A shovel's URI cannot say "the virtual host that I am in": amqp:// means "/". So a shovel that is exported from prod and
// imported into staging would go on reading from prod. The query asks for a new path whenever the shovel is stored. The
// stored URI is an ordinary one, which also works on a broker that ignores the query.
func (p Parameter) InOwnVhost() Parameter {
	p.Value = ownVhostURI.ReplaceAllLiteral(p.Value, []byte(`"amqp:///`+percentEncoded(p.Vhost)+`?own_vhost=true"`))
	return p
}

// percentEncoded returns a name as a segment of a URI's path. This package may not import net/url.
func percentEncoded(name string) string {
	var encoded []byte
	for _, c := range []byte(name) {
		if ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '-' || c == '_' || c == '.' {
			encoded = append(encoded, c)
		} else {
			encoded = fmt.Appendf(encoded, "%%%02X", c)
		}
	}
	return string(encoded)
}

func lessParameter(a, b *Parameter) bool {
	if a.Component != b.Component {
		return a.Component < b.Component
	}
	return a.Name < b.Name
}

// GlobalParameter is a cluster-wide runtime parameter.
type GlobalParameter struct {
	Name  string
	Value json.RawMessage // must be valid JSON; the proposer checks this
}

func (p *GlobalParameter) code(c *coder) {
	c.str(&p.Name)
	c.bytes((*[]byte)(&p.Value))
}

// The global parameters that every cluster has. Their values are JSON strings.
const (
	ClusterName       = "cluster_name"
	InternalClusterID = "internal_cluster_id"
)

// ClusterTags names the optional global parameter that holds the cluster's labels as a JSON object.
const ClusterTags = "cluster_tags"

// Components that RabbitMQ lists and accepts as parameters, but that the state stores as other
// objects.
const (
	ComponentOperatorPolicy = "operator_policy" // PutPolicy with Operator
	ComponentPolicy         = "policy"          // PutPolicy
	ComponentVhostLimits    = "vhost-limits"    // PutVhostLimit
)

// PutParameter sets a parameter. It fails with ErrNotFound if the virtual host is missing, and
// ErrReserved for the three components above.
type PutParameter struct{ Parameter Parameter }

// DeleteParameter clears a parameter, or fails with ErrNotFound.
type DeleteParameter struct{ Vhost, Component, Name string }

// PutGlobalParameter sets a global parameter.
type PutGlobalParameter struct{ Parameter GlobalParameter }

// DeleteGlobalParameter clears a global parameter, or fails with ErrNotFound.
type DeleteGlobalParameter struct{ Name string }

func (c PutParameter) code(k *coder) Command          { c.Parameter.code(k); return c }
func (c PutGlobalParameter) code(k *coder) Command    { c.Parameter.code(k); return c }
func (c DeleteGlobalParameter) code(k *coder) Command { k.str(&c.Name); return c }

func (c DeleteParameter) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Component)
	k.str(&c.Name)
	return c
}

func (c PutParameter) apply(t *txn) error {
	p := c.Parameter
	v, ok := t.vhost(p.Vhost)
	if !ok {
		return noVhost(p.Vhost)
	}
	switch p.Component {
	case ComponentOperatorPolicy, ComponentPolicy, ComponentVhostLimits:
		return &Error{Err: ErrReserved, Kind: "parameter", Vhost: p.Vhost, Name: p.Component}
	}
	var had json.RawMessage
	if old, exists := v.parameters.items.Get(&p); exists {
		had = old.Value
	} else if err := cmp.Or(nameFits("component", p.Vhost, p.Component), nameFits("parameter", p.Vhost, p.Name)); err != nil {
		return err
	}
	if err := valueFits("parameter", p.Vhost, p.Name, p.Value, had); err != nil {
		return err
	}
	if err := rulesFit(&v.ruleBytes, "parameter", p.Vhost, p.Name, len(had), len(p.Value)); err != nil {
		return err
	}
	t.result.Created = !v.parameters.put(t.owner, &p)
	t.store(parameterKey(&p), &p)
	t.set("parameter", p.Vhost, p.Name)
	return nil
}

func (c DeleteParameter) apply(t *txn) error {
	v, ok := t.vhost(c.Vhost)
	if !ok {
		return noVhost(c.Vhost)
	}
	p, ok := v.parameters.items.Get(&Parameter{Component: c.Component, Name: c.Name})
	if !ok {
		return &Error{Err: ErrNotFound, Kind: "parameter", Vhost: c.Vhost, Name: c.Name}
	}
	v.parameters.remove(t.owner, p)
	v.ruleBytes -= len(p.Value)
	t.forget(parameterKey(p))
	t.cleared("parameter", p.Vhost, p.Name)
	return t.deletePauseMark(p)
}

func (c PutGlobalParameter) apply(t *txn) error {
	p := c.Parameter
	var had json.RawMessage
	if old, exists := t.next.globals.get(p.Name); exists {
		if p.Name == birthsParameter { // a second CountBirths must not reset the count
			return nil
		}
		had = old.Value
	} else if err := nameFits("global parameter", "", p.Name); err != nil {
		return err
	}
	if err := valueFits("global parameter", "", p.Name, p.Value, had); err != nil {
		return err
	}
	if err := rulesFit(&t.next.globalBytes, "global parameter", "", p.Name, len(had), len(p.Value)); err != nil {
		return err
	}
	t.result.Created = !t.next.globals.put(t.owner, p.Name, &p)
	t.store(globalParameterKey(&p), &p)
	if !isProgress(p.Name) {
		t.set("global-parameter", "", p.Name)
	}
	return nil
}

func (c DeleteGlobalParameter) apply(t *txn) error {
	p, ok := t.next.globals.get(c.Name)
	if !ok {
		return &Error{Err: ErrNotFound, Kind: "global parameter", Name: c.Name}
	}
	t.next.globals.remove(t.owner, c.Name)
	t.next.globalBytes -= len(p.Value)
	t.forget(globalParameterKey(p))
	t.cleared("global-parameter", "", p.Name)
	return nil
}
