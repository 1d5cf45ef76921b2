package rabbitmq

import (
	"encoding/json"
	"strings"
)

// shovelKeys maps the names in a static shovel to the keys of a dynamic one. Its ends are the lists source and
// destination; before RabbitMQ 3.7 they were sources and destinations, and most of their names were beside them.
var shovelKeys = map[string]string{
	"src-uris": "src-uri", "src-broker": "src-uri", "src-brokers": "src-uri",
	"dest-uris": "dest-uri", "dest-broker": "dest-uri", "dest-brokers": "dest-uri",
	"queue": "src-queue", "src-source-address": "src-address", "dest-target-address": "dest-address",
	"dest-routing-key": "dest-exchange-key", "add-timestamp-header": "dest-add-timestamp-header",
}

// shovels converts the static shovels to one JSON object, with the keys of dynamic shovels. What it does not know keeps
// its name, so that validation reports it.
func shovels(value any) []under {
	all := map[string]any{}
	for _, s := range pairsOf(value) {
		keys := map[string]any{"src-predeclared": true} // a static shovel declares only what it lists
		addShovelKeys(keys, "", s[1])
		all[plain(s[0])] = keys
	}
	encoded, _ := json.Marshal(all) // jsonOf returns only valid values
	return []under{{"", string(encoded)}}
}

func addShovelKeys(keys map[string]any, prefix string, value any) {
	for _, p := range pairsOf(value) {
		name := strings.ReplaceAll(plain(p[0]), "_", "-")
		key := prefix + name
		if renamed, is := shovelKeys[key]; is {
			key = renamed
		}
		switch name {
		case "source", "sources":
			addShovelKeys(keys, "src-", p[1])
		case "destination", "destinations", "publish-fields":
			addShovelKeys(keys, "dest-", p[1])
		case "declarations":
			keys[key] = declarations(p[1])
		case "ack-mode", "delete-after":
			if keys[key] = jsonOf(p[1]); p[1] == atom(plain(p[1])) {
				keys[key] = strings.ReplaceAll(plain(p[1]), "_", "-")
			}
		case "consumer-args", "publish-properties", "properties", "application-properties", "message-annotations":
			keys[key] = objectOf(p[1])
		default:
			keys[key] = jsonOf(p[1])
		}
	}
}

// declarations converts [{'queue.declare', [{queue, <<"q">>}, durable]}, 'queue.declare'].
func declarations(value any) []any {
	methods := []any{}
	for _, d := range pairsOf(value) {
		fields := objectOf(d[1])
		for _, p := range pairsOf(d[1]) {
			if p[0] == atom("arguments") {
				fields["arguments"] = objectOf(p[1])
			}
		}
		fields["method"] = plain(d[0])
		methods = append(methods, fields)
	}
	return methods
}

// pairsOf returns the items of a list as pairs. A bare name has the value true, and {Name, Type, Value} loses its type.
func pairsOf(value any) (pairs []tuple) {
	items, _ := value.(list)
	for _, item := range items {
		if t, is := item.(tuple); is && len(t) >= 2 {
			pairs = append(pairs, tuple{t[0], t[len(t)-1]})
		} else {
			pairs = append(pairs, tuple{item, atom("true")})
		}
	}
	return pairs
}

func objectOf(value any) map[string]any {
	object := map[string]any{}
	for _, p := range pairsOf(value) {
		object[plain(p[0])] = jsonOf(p[1])
	}
	return object
}

func jsonOf(value any) any {
	switch v := value.(type) {
	case atom:
		if v == "true" || v == "false" {
			return v == "true"
		}
	case num:
		if json.Valid([]byte(v)) {
			return json.Number(v)
		}
	case list:
		items := make([]any, len(v))
		for i := range v {
			items[i] = jsonOf(v[i])
		}
		return items
	}
	return plain(value)
}
