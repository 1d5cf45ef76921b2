package amqpclient

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/plumbing/exactjson"
	"amqpd/internal/policy"
)

// Key describes one key of a link's parameter.
type Key struct {
	Name string
	// Takes is "text", "name" (a text of at most 255 bytes), "number", "switch", "object", "list", "uri", "after",
	// "destination" (a URI or an HTTP URL), "secret" or choices separated by |. The caller checks a URL and a secret itself, without quoting them.
	Takes string
}

// Faults validates the value of the parameter name, in RabbitMQ's words (management-api §14.3).
func Faults(name string, value map[string]any, keys []Key, mandatory ...string) (faults []string) {
	for _, key := range mandatory {
		if _, given := value[key]; !given {
			faults = append(faults, fmt.Sprintf("Key %q not found in %s", key, name))
		}
	}
	unknown := maps.Clone(value)
	for _, k := range keys {
		if v, given := value[k.Name]; given {
			faults = append(faults, k.faults(policy.Normalise(v))...)
			delete(unknown, k.Name)
		}
	}
	if len(unknown) > 0 {
		faults = append(faults, "Unrecognised terms "+policy.PairsTerm(WithoutSecrets(unknown).(map[string]any))+" in "+name)
	}
	return faults
}

// Term returns a decoded value as an Erlang term for an error message, without what may be a password.
func Term(v any) string { return policy.Term(WithoutSecrets(v)) }

// secretKey matches the keys whose values may be secret, also if the key is misspelt.
var secretKey = regexp.MustCompile(`(?i)pass|secret|token|authorization|^(dest.)?headers?$`)

// WithoutSecrets returns a copy of a decoded value without the texts that may hold a password, such as its URIs.
func WithoutSecrets(v any) any {
	switch v := v.(type) {
	case string:
		if strings.Contains(v, "://") || strings.Contains(v, "@") {
			return "..."
		}
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = WithoutSecrets(v[i])
		}
		return list
	case map[string]any:
		object := make(map[string]any, len(v))
		for key := range v {
			if object[key] = WithoutSecrets(v[key]); secretKey.MatchString(key) {
				object[key] = "..."
			}
		}
		return object
	}
	return policy.Normalise(v)
}

func (k Key) faults(v any) []string {
	text, isText := v.(string)
	should := ""
	require := func(ok bool, what string) {
		if !ok {
			should = what
		}
	}
	switch k.Takes {
	case "text":
		require(isText, "binary")
	case "name":
		require(isText, "binary")
		require(len(text) <= amqp.MaxShortString, "at most 255 bytes long")
	case "number":
		_, is := Number(v)
		require(is, "a number")
	case "switch":
		_, is := v.(bool)
		require(is, "boolean")
	case "object":
		_, is := v.(map[string]any)
		list, isList := v.([]any) // RabbitMQ exports an empty object as []
		require(is || isList && len(list) == 0, "a map")
	case "after":
		n, is := Number(v)
		require(text == "never" || text == "queue-length" || is && n >= 0 && n == math.Trunc(n), `a number greater than or equal to 0, "never" or "queue-length"`)
	case "list":
		_, is := v.([]any)
		require(is, "a list")
	case "secret":
	case "uri", "destination":
		if k.Takes == "destination" && IsEndpoint(v) {
			return nil
		}
		if _, err := ParseURIs(v); err != nil {
			return []string{k.Name + " is not a valid URI: " + err.Error()}
		}
	default:
		var words []any
		for w := range strings.SplitSeq(k.Takes, "|") {
			words = append(words, w)
		}
		require(isText && slices.Contains(words, any(text)), "one of "+policy.Term(words))
	}
	if should == "" {
		return nil
	}
	return []string{k.Name + " should be " + should + ", actually was " + Term(v)}
}

// Number returns a decoded value that is a finite number.
func Number(v any) (float64, bool) {
	switch n := policy.Normalise(v).(type) {
	case int64:
		return float64(n), true
	case float64:
		return n, !math.IsInf(n, 0)
	}
	return 0, false
}

// URIsIn returns the valid URIs in the value of a shovel, an upstream or a set of upstreams in vhost.
func URIsIn(vhost string, value json.RawMessage) (uris []URI) {
	var decoded any
	_ = exactjson.Decode(value, &decoded) // what is not JSON has no URIs
	for _, item := range asList(decoded) {
		object, _ := item.(map[string]any)
		for _, key := range []string{"uri", "src-uri", "dest-uri"} {
			for _, v := range asList(object[key]) {
				text, _ := v.(string)
				if u, err := ParseURI(text); err == nil {
					if key == "uri" {
						u = u.InVhost(vhost)
					}
					uris = append(uris, u)
				}
			}
		}
	}
	return uris
}

// WithoutLogins returns the value of a shovel with its URIs as a status shows them. It hides those that are invalid.
func WithoutLogins(value json.RawMessage) json.RawMessage {
	var decoded map[string]any
	_ = exactjson.Decode(value, &decoded) // what is not an object is shown as an empty one
	shown := WithoutSecrets(decoded).(map[string]any)
	for _, key := range []string{"src-uri", "dest-uri"} {
		uris, err := ParseURIs(decoded[key])
		if _, isList := decoded[key].([]any); err == nil && isList {
			shown[key] = uris
		} else if err == nil {
			shown[key] = uris[0]
		}
	}
	if IsEndpoint(decoded["dest-uri"]) {
		shown["dest-uri"] = MaskEndpoint(decoded["dest-uri"].(string), "...")
	}
	text, _ := json.Marshal(shown) // it was decoded from JSON
	return text
}

func asList(v any) []any {
	if list, is := v.([]any); is {
		return list
	}
	return []any{v}
}

// Components lists the components of the parameters that hold URIs.
var Components = []string{"shovel", "federation-upstream", "federation-upstream-set"}
