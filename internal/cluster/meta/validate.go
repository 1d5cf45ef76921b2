package meta

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/policy"
)

// The functions in this file reject objects that could not be exported and reimported, or sent over
// AMQP. They check only new data. Anything larger that an older version stored is kept.

// nameFits rejects a name that is too long or not UTF-8.
func nameFits(kind, vhost, name string) error {
	switch {
	case len(name) > policy.MaxName:
		return unfit(kind, vhost, name, fmt.Sprintf("%s should be less than %d bytes, actually was %d", kind, policy.MaxName, len(name)))
	case !utf8.ValidString(name):
		return unfit(kind, vhost, name, fmt.Sprintf("the name of the %s is not UTF-8: %q", kind, name))
	}
	return nil
}

// MaxLongKey is the limit for the key of a BindLongKey, in bytes.
const MaxLongKey = 1<<16 - 1

// CheckLongKey returns an error that wraps ErrInvalid if key is no valid key for BindLongKey. One that AMQP
// cannot carry may have `#` only as its last word, as in MQTT, because each other word after a `#` is tried
// against each word of a routing key.
func CheckLongKey(vhost, key string) error {
	const kind = "routing key"
	switch {
	case len(key) <= policy.MaxName:
		return nameFits(kind, vhost, key)
	case len(key) > MaxLongKey:
		return unfit(kind, vhost, key, fmt.Sprintf("%s should be less than %d bytes, actually was %d", kind, MaxLongKey+1, len(key)))
	case !utf8.ValidString(key):
		return unfit(kind, vhost, key, "the routing key is not UTF-8")
	case strings.HasPrefix(key, "#.") || strings.Contains(key, ".#."):
		return unfit(kind, vhost, key, fmt.Sprintf("a routing key of over %d bytes may have '#' only as its last word", policy.MaxName))
	}
	return nil
}

// argumentsFit rejects arguments that are too large or that JSON cannot represent.
func argumentsFit(kind, vhost, name string, args amqp.Table) error {
	switch {
	case len(args) == 0:
		return nil
	case args.Deep():
		return tooDeep(kind, vhost, name, "arguments")
	case len(args.Append(nil)) > policy.MaxArguments:
		return tooLarge(kind, vhost, name, "arguments", policy.MaxArguments)
	case !args.UTF8Keys():
		return unfit(kind, vhost, name, fmt.Sprintf("an argument of %s has a name that is not UTF-8", resource(kind, vhost, name)))
	}
	return nil
}

// valueFits rejects a parameter value that is too large or too deeply nested, unless it is unchanged.
func valueFits(kind, vhost, name string, value, old json.RawMessage) error {
	switch {
	case bytes.Equal(value, old):
	case len(value) > policy.MaxBody:
		return tooLarge(kind, vhost, name, "value", policy.MaxBody)
	case policy.DeepJSON(value):
		return tooDeep(kind, vhost, name, "value")
	}
	return nil
}

// policyFits rejects a policy that is too large, unless it is unchanged.
func policyFits(p, old *Policy) error {
	now := encodeRecord(policyRecord{p})
	if len(now) > policy.MaxBody && (old == nil || !bytes.Equal(now, encodeRecord(policyRecord{old}))) {
		return tooLarge("policy", p.Vhost, p.Name, "definition", policy.MaxBody)
	}
	return nil
}

// rulesFit updates total for a parameter or policy whose size changes from had to has bytes. It
// rejects growth beyond the limit on their combined size.
func rulesFit(total *int, kind, vhost, name string, had, has int) error {
	if has > had && *total-had+has > policy.MaxRules {
		return unfit(kind, vhost, name, fmt.Sprintf("%s: all parameters and policies would be larger than %d bytes together",
			resource(kind, vhost, name), policy.MaxRules))
	}
	*total += has - had
	return nil
}

// countRules computes the total that rulesFit maintains.
func (v *vhostState) countRules() (total int) {
	for p := range v.parameters.all() {
		total += len(p.Value)
	}
	for _, operator := range []bool{false, true} {
		list := *v.policyList(operator)
		for i := range list {
			total += policySize(&list[i])
		}
	}
	return total
}

func policySize(p *Policy) int { return len(encodeRecord(policyRecord{p})) }

func tooLarge(kind, vhost, name, what string, most int) error {
	return unfit(kind, vhost, name, fmt.Sprintf("%s of %s: larger than %d bytes", what, resource(kind, vhost, name), most))
}

func tooDeep(kind, vhost, name, what string) error {
	return unfit(kind, vhost, name, fmt.Sprintf("%s of %s: nested deeper than %d levels", what, resource(kind, vhost, name), policy.MaxDepth))
}

func unfit(kind, vhost, name, why string) error {
	return &Error{Err: ErrInvalid, Kind: kind, Vhost: vhost, Name: name, Why: why}
}
