package mgmt

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"amqpd/cluster/meta"
	"amqpd/mgmt/internal/shape"
	"amqpd/policy"
)

// This file validates the parameters of federation and shovel. amqpd runs neither plugin, but stores
// their configuration, so that definitions survive an import and export and tools get validation
// errors (management-api §14.3). docs/compatibility.md says that these parameters have no effect.

// noLinks returns an empty list of running shovels or federation links, which monitoring tools and
// consoles ask for.
func noLinks(c *call) error { return items(c, parameterShape, []*meta.Parameter{}) }

// parameterKey describes one key of a component's value.
type parameterKey struct {
	component string
	key       string
	takes     string // "text", "number", "switch", "object", "uri", "after", or choices separated by |
}

// parameterKeys lists all keys, in the order in which RabbitMQ checks them.
var parameterKeys = []parameterKey{
	{"federation-upstream", "uri", "uri"},
	{"federation-upstream", "prefetch-count", "number"},
	{"federation-upstream", "reconnect-delay", "number"},
	{"federation-upstream", "max-hops", "number"},
	{"federation-upstream", "expires", "number"},
	{"federation-upstream", "message-ttl", "number"},
	{"federation-upstream", "exchange", "text"},
	{"federation-upstream", "queue", "text"},
	{"federation-upstream", "consumer-tag", "text"},
	{"federation-upstream", "ha-policy", "text"},
	{"federation-upstream", "queue-type", "classic|quorum"},
	{"federation-upstream", "ack-mode", "no-ack|on-publish|on-confirm"},
	{"federation-upstream", "resource-cleanup-mode", "default|never"},
	{"federation-upstream", "channel-use-mode", "multiple|single"},
	{"federation-upstream", "trust-user-id", "switch"},
	{"federation-upstream", "bind-nowait", "switch"},
}

// mandatoryKeys lists the required keys of each component.
var mandatoryKeys = map[string][]string{
	"federation-upstream": {"uri"},
}

// pluginParameter validates a value and returns the command that stores it.
func pluginParameter(c *call, value map[string]any) ([]meta.Command, error) {
	component, name := c.path("component"), c.path("name")
	var faults []string
	for _, key := range mandatoryKeys[component] {
		if _, given := value[key]; !given {
			faults = append(faults, fmt.Sprintf("Key %q not found in %s", key, name))
		}
	}
	known := map[string]bool{}
	for _, k := range parameterKeys {
		if k.component != component {
			continue
		}
		known[k.key] = true
		if v, given := value[k.key]; given {
			faults = append(faults, k.faults(policy.Normalise(v))...)
		}
	}
	faults = append(faults, unknownKeys(value, known, name)...)
	if len(faults) > 0 {
		return nil, &policy.InvalidError{Faults: faults}
	}
	return []meta.Command{c.storeCommand(value)}, nil
}

// storeCommand returns the command that stores a parameter's value.
func (c *call) storeCommand(value any) meta.Command {
	return meta.PutParameter{Parameter: meta.Parameter{
		Vhost: c.path("vhost"), Component: c.path("component"), Name: c.path("name"),
		Value: []byte(shape.FromAny(policy.Normalise(value)).JSON()),
	}}
}

// faults returns the validation errors of a value for this key.
func (k parameterKey) faults(v any) []string {
	text, isText := v.(string)
	bad := func(should string) []string {
		return []string{k.key + " should be " + should + ", actually was " + policy.Term(v)}
	}
	switch k.takes {
	case "text":
		if !isText {
			return bad("binary")
		}
	case "number":
		if !isNumber(v) {
			return bad("a number")
		}
	case "switch":
		if _, is := v.(bool); !is {
			return bad("boolean")
		}
	case "object":
		if _, is := v.(map[string]any); !is {
			return bad("a map")
		}
	case "after":
		if n, _ := v.(int64); text != "never" && text != "queue-length" && (!isNumber(v) || n < 0) {
			return bad(`a number greater than or equal to 0, "never" or "queue-length"`)
		}
	case "uri":
		return uriFaults(v)
	default:
		words := strings.Split(k.takes, "|")
		if !isText || !slices.Contains(words, text) {
			quoted := make([]any, len(words))
			for i, w := range words {
				quoted[i] = w
			}
			return bad("one of " + policy.Term(quoted))
		}
	}
	return nil
}

// isNumber reports whether a decoded value is a finite number.
func isNumber(v any) bool {
	switch n := v.(type) {
	case int64:
		return true
	case float64:
		return !math.IsInf(n, 0)
	}
	return false
}

// uriFaults validates a URI or a list of URIs.
func uriFaults(v any) (faults []string) {
	addresses := []any{v}
	if list, is := v.([]any); is {
		addresses = list
	}
	for _, a := range addresses {
		text, is := a.(string)
		u, err := url.Parse(text)
		switch {
		case !is:
			faults = append(faults, "uri should be binary, actually was "+policy.Term(a))
		case err != nil || u.Scheme == "":
			faults = append(faults, fmt.Sprintf(`%q not a valid URI: {{unable_to_parse_uri,no_scheme},%q}`, text, text))
		case u.Scheme != "amqp" && u.Scheme != "amqps":
			faults = append(faults, fmt.Sprintf(`%q not a valid URI: {{unexpected_uri_scheme,%q},%q}`, text, u.Scheme, text))
		}
	}
	return faults
}

// unknownKeys returns a validation error that names the keys unknown to the component.
func unknownKeys(value map[string]any, known map[string]bool, name string) []string {
	unknown := map[string]any{}
	for key, v := range value {
		if !known[key] {
			unknown[key] = v
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	return []string{"Unrecognised terms " + policy.PairsTerm(unknown) + " in " + name}
}

// upstreamSetParameter checks a list of upstreams.
func upstreamSetParameter(c *call, value any) ([]meta.Command, error) {
	list, isList := value.([]any)
	if !isList {
		return nil, invalid(c.path("name") + " not a list " + policy.Term(policy.Normalise(value)))
	}
	for _, item := range list {
		if one, _ := item.(map[string]any); one["upstream"] == nil {
			return nil, invalid(`Key "upstream" not found in ` + c.path("name"))
		}
	}
	return []meta.Command{c.storeCommand(value)}, nil
}
