package meta

import (
	"bytes"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/policy"
)

// The functions of this file refuse what could not be exported and read back, or not
// be sent over AMQP. They look at what is new: an older version may have stored more,
// and it stays as it is.

// nameFits refuses a name that is too long or no text.
func nameFits(kind, vhost, name string) error {
	switch {
	case len(name) > policy.MaxName:
		return unfit(kind, vhost, name, fmt.Sprintf("%s should be less than %d bytes, actually was %d", kind, policy.MaxName, len(name)))
	case !utf8.ValidString(name):
		return unfit(kind, vhost, name, fmt.Sprintf("the name of the %s is not UTF-8: %q", kind, name))
	}
	return nil
}

// argumentsFit refuses arguments that JSON cannot hold.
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

// valueFits refuses the value of a parameter, unless it is what the parameter has.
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

// policyFits refuses a policy that is too large, unless it is there.
func policyFits(p, old *Policy) error {
	now := encodeRecord(policyRecord{p})
	if len(now) > policy.MaxBody && (old == nil || !bytes.Equal(now, encodeRecord(policyRecord{old}))) {
		return tooLarge("policy", p.Vhost, p.Name, "definition", policy.MaxBody)
	}
	return nil
}

// rulesFit counts what is kept of a parameter or policy, which had so many bytes and has so
// many now, and refuses what makes all of them too large together.
func rulesFit(total *int, kind, vhost, name string, had, has int) error {
	if has > had && *total-had+has > policy.MaxRules {
		return unfit(kind, vhost, name, fmt.Sprintf("%s: all parameters and policies would be larger than %d octets together",
			resource(kind, vhost, name), policy.MaxRules))
	}
	*total += has - had
	return nil
}

// countRules adds up what rulesFit counts.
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
	return unfit(kind, vhost, name, fmt.Sprintf("%s of %s: larger than %d octets", what, resource(kind, vhost, name), most))
}

func tooDeep(kind, vhost, name, what string) error {
	return unfit(kind, vhost, name, fmt.Sprintf("%s of %s: nested deeper than %d levels", what, resource(kind, vhost, name), policy.MaxDepth))
}

func unfit(kind, vhost, name, why string) error {
	return &Error{Err: ErrInvalid, Kind: kind, Vhost: vhost, Name: name, Why: why}
}
