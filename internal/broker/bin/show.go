package bin

import (
	"encoding/json"
	"fmt"
	"strings"

	"amqpd/internal/amqpclient"
	"amqpd/internal/api"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/exactjson"
)

// Describe names a definition for people, without its virtual host.
func Describe(d meta.Definition) string {
	switch c := d.Put.(type) {
	case meta.PutVhost:
		return fmt.Sprintf("the virtual host '%s'", d.Name)
	case meta.PutParameter:
		return fmt.Sprintf("the %s '%s'", strings.ReplaceAll(c.Parameter.Component, "-", " "), d.Name)
	case meta.PutPermission:
		return fmt.Sprintf("the permission of '%s' in '%s'", d.Name, d.Vhost)
	case meta.PutTopicPermission:
		return fmt.Sprintf("the topic permission of '%s' for '%s' in '%s'", d.Name, c.Permission.Exchange, d.Vhost)
	}
	if b, isBinding := meta.BindingOf(d.Put); isBinding {
		return fmt.Sprintf("the binding from '%s' to %s '%s' with the key '%s'", b.Source, b.DestinationType, b.Destination, b.Key)
	}
	return fmt.Sprintf("the %s '%s'", strings.ReplaceAll(d.Kind, "-", " "), d.Name)
}

// Object returns a loss as the API lists it. With a view, the result also has the object as it was and as it is.
func (l *Loss) Object(view *meta.View) api.ChangedObject {
	o := api.ChangedObject{Type: l.Kind, Vhost: l.Vhost, Name: l.Name, Text: Describe(l.Definition), Deleted: l.Edit.Sum == nil}
	if view == nil || l.IsAdded {
		return o
	}
	o.Was = show(l.Put)
	if present, exists := view.Present(l.Definition); exists {
		o.Is = show(present.Put)
	}
	return o
}

// show returns the settings of an object as JSON, under the names that the API uses. They have no hash, password or secret.
func show(put meta.Command) json.RawMessage {
	type object = map[string]any
	var o object
	switch c := put.(type) {
	case meta.PutVhost:
		v := &c.Vhost
		o = object{
			"description": v.Description, "tags": append([]string{}, v.Tags...), "default_queue_type": v.DefaultQueueType,
			"tracing": v.Tracing, "protected_from_deletion": v.Protected, "limits": showLimits(v.Limits),
		}
	case meta.PutUser:
		o = object{"tags": append([]string{}, c.User.Tags...), "limits": showLimits(c.User.Limits)}
	case meta.PutPermission:
		o = object{"configure": c.Permission.Configure, "write": c.Permission.Write, "read": c.Permission.Read}
	case meta.PutTopicPermission:
		o = object{"exchange": c.Permission.Exchange, "write": c.Permission.Write, "read": c.Permission.Read}
	case meta.PutGlobalParameter:
		o = object{"value": showValue(c.Parameter.Value)}
	case meta.PutParameter:
		o = object{"component": c.Parameter.Component, "value": showValue(c.Parameter.Value)}
	case meta.PutPolicy:
		p := &c.Policy
		o = object{"pattern": p.Pattern, "apply-to": p.ApplyTo, "priority": p.Priority, "definition": p.Definition}
	case meta.PutExchange:
		x := &c.Exchange
		o = object{"type": x.Type, "durable": x.Durable, "auto_delete": x.AutoDelete, "internal": x.Internal, "arguments": x.Arguments}
	case meta.PutQueue:
		q := &c.Queue
		o = object{"type": q.Kind, "durable": q.Durable, "auto_delete": q.AutoDelete, "arguments": q.DeclaredArguments()}
	default:
		b, _ := meta.BindingOf(put)
		o = object{"source": b.Source, "destination": b.Destination, "destination_type": b.DestinationType, "routing_key": b.Key, "arguments": b.Arguments}
	}
	text, _ := json.Marshal(o) // the values have come from JSON or from a table, and a failure would only leave the settings out
	return text
}

func showLimits(limits []meta.Limit) map[string]int64 {
	byName := map[string]int64{}
	for _, l := range limits {
		byName[l.Name] = l.Value
	}
	return byName
}

func showValue(text []byte) any {
	var value any
	_ = exactjson.Decode(text, &value) // the proposer has checked it
	return amqpclient.WithoutSecrets(value)
}
