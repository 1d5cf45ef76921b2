package shovel

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/amqp"
)

// Static is a shovel from a node's settings.
type Static struct {
	name string
	*definition
}

// ParseStatic parses a JSON object of shovels by name. Each has the keys of a dynamic shovel, and may have
// src-declarations and dest-declarations. The error holds no password.
func ParseStatic(text string) ([]Static, error) {
	if text == "" {
		return nil, nil
	}
	all, err := decodeObject([]byte(text))
	if err != nil {
		return nil, err
	}
	var list []Static
	for _, name := range slices.Sorted(maps.Keys(all)) {
		value, _ := all[name].(map[string]any)
		src, srcErr := parseDeclarations(value, "src-declarations")
		dest, destErr := parseDeclarations(value, "dest-declarations")
		d, err := parse(name, value, false)
		if err = cmp.Or(srcErr, destErr, err); err != nil {
			return nil, fmt.Errorf("has an invalid shovel '%s': %s", name, inWords(err))
		}
		if d.src.address != "" && src != nil || d.dest.address != "" && dest != nil {
			return nil, fmt.Errorf("has an invalid shovel '%s': an end with the protocol amqp10 takes no declarations", name)
		}
		if d.http != nil && dest != nil {
			return nil, fmt.Errorf("has an invalid shovel '%s': an HTTP destination takes no declarations", name)
		}
		d.src.declarations, d.dest.declarations = src, dest
		list = append(list, Static{name, d})
	}
	return list, nil
}

// parseDeclarations removes a key from value, and returns the methods that it lists.
func parseDeclarations(value map[string]any, key string) (methods []amqp.Method, err error) {
	list, isList := value[key].([]any)
	if !isList && value[key] != nil {
		return nil, fmt.Errorf("%s is not a list", key)
	}
	delete(value, key)
	for i, item := range list {
		fields, _ := item.(map[string]any)
		m, err := parseDeclaration(fields)
		if err != nil {
			return nil, fmt.Errorf("%s, item %d: %w", key, i+1, err)
		}
		methods = append(methods, m)
	}
	return methods, nil
}

// parseDeclaration reads an object such as {"method":"queue.bind","queue":"q","exchange":"x","routing_key":"#"}.
func parseDeclaration(fields map[string]any) (m amqp.Method, err error) {
	switch fields["method"] {
	case "exchange.declare":
		m = &amqp.ExchangeDeclare{Type: "direct"}
	case "exchange.bind":
		m = &amqp.ExchangeBind{}
	case "queue.declare":
		m = &amqp.QueueDeclare{}
	case "queue.bind":
		m = &amqp.QueueBind{}
	default:
		return nil, errors.New("the method must be exchange.declare, exchange.bind, queue.declare or queue.bind")
	}
	named := map[string]any{} // by the names of the method's Go fields
	for key, v := range fields {
		if text, _ := v.(string); len(text) > amqp.MaxShortString {
			return nil, fmt.Errorf("%s has over 255 bytes", key)
		}
		if key = strings.ToLower(strings.ReplaceAll(key, "_", "")); key != "method" && key != "nowait" {
			named[key] = v
		}
	}
	text, err := json.Marshal(named)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return m, d.Decode(m)
}
