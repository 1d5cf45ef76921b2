package ctl

import (
	"encoding/json"
	"strings"
	"unicode"

	"amqpd/internal/plumbing/units"
)

// withUnit converts a value with a unit, such as "90s" or "10GB", which RabbitMQ would refuse. Any other value stays as it is,
// so that the node refuses an invalid one in RabbitMQ's words.
func withUnit(key string, value any) any {
	text, isText := value.(string)
	if !isText || !strings.ContainsFunc(text, unicode.IsLetter) {
		return value
	}
	converted, err := units.Value(key, text)
	if err != nil {
		return value
	}
	return converted
}

// withUnits applies withUnit to the members of a policy's definition. A definition without a unit is returned unchanged.
func withUnits(definition json.RawMessage) json.RawMessage {
	var members map[string]json.RawMessage
	if json.Unmarshal(definition, &members) != nil {
		return definition
	}
	for key, member := range members {
		var text string
		if json.Unmarshal(member, &text) != nil {
			continue
		}
		if converted := withUnit(key, text); converted != text {
			members[key], _ = json.Marshal(converted) // a number or a string
			definition, _ = json.Marshal(members)
		}
	}
	return definition
}
