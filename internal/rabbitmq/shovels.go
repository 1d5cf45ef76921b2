package rabbitmq

import (
	"cmp"
	"encoding/json"
	"strings"
)

// shovelKeys maps the names in a static shovel, with the side that they are in, to the keys of a dynamic one. The sides
// are the lists source and destination; before RabbitMQ 3.7 they were sources and destinations, and most of their names
// were beside them.
var shovelKeys = func() map[string]string {
	keys := map[string]string{}
	for row := range strings.FieldsSeq(`ack-mode reconnect-delay src-protocol dest-protocol src-declarations dest-declarations
		src-uris:src-uri src-broker:src-uri src-brokers:src-uri dest-uris:dest-uri dest-broker:dest-uri dest-brokers:dest-uri
		src-queue queue:src-queue src-prefetch-count prefetch-count src-delete-after delete-after src-consumer-args
		dest-exchange dest-dest-exchange:dest-exchange dest-routing-key:dest-exchange-key dest-dest-routing-key:dest-exchange-key
		dest-publish-properties publish-properties dest-add-forward-headers add-forward-headers
		dest-add-timestamp-header add-timestamp-header src-source-address:src-address dest-target-address:dest-address
		dest-properties dest-application-properties dest-message-annotations`) {
		name, key, _ := strings.Cut(row, ":")
		keys[name] = cmp.Or(key, name)
	}
	return keys
}()

// shovels converts the static shovels to one JSON object, with the keys of dynamic shovels. RabbitMQ ignores the names
// that it does not know. They become keys of their own, without a value, and so are reported as having no effect.
func shovels(value any) []under {
	all := map[string]any{}
	var ignored []under
	for _, s := range pairsOf(value) {
		keys := map[string]any{"src-predeclared": true} // a static shovel declares only what it lists
		for _, name := range addShovelKeys(keys, "", s[1]) {
			ignored = append(ignored, under{"." + plain(s[0]) + "." + name, ""})
		}
		all[plain(s[0])] = keys
	}
	encoded, _ := json.Marshal(all) // jsonOf returns only valid values
	return append(ignored, under{"", string(encoded)})
}

// addShovelKeys converts a list of a static shovel, and returns the names in it that are unknown.
func addShovelKeys(keys map[string]any, side string, value any) (unknown []string) {
	for _, p := range pairsOf(value) {
		name := strings.ReplaceAll(plain(p[0]), "_", "-")
		key, known := shovelKeys[side+name]
		switch {
		case name == "source" || name == "sources":
			unknown = append(unknown, addShovelKeys(keys, "src-", p[1])...)
		case name == "destination" || name == "destinations" || name == "publish-fields":
			unknown = append(unknown, addShovelKeys(keys, "dest-", p[1])...)
		case !known && strings.ContainsAny(name, ":@"): // a misplaced URI, whose password must not be logged
			unknown = append(unknown, "uri")
		case !known:
			unknown = append(unknown, plain(p[0]))
		case name == "declarations":
			keys[key] = declarations(p[1])
		case name == "consumer-args" || name == "message-annotations" || strings.HasSuffix(name, "properties"):
			keys[key] = objectOf(p[1])
		case (name == "ack-mode" || name == "delete-after") && p[1] == atom(plain(p[1])):
			keys[key] = strings.ReplaceAll(plain(p[1]), "_", "-")
		default:
			keys[key] = jsonOf(p[1])
		}
	}
	return unknown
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
