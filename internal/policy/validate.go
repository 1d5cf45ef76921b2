package policy

import (
	"slices"
	"strings"

	"amqpd/amqp"
)

// InvalidError lists the errors in a policy, with RabbitMQ's texts and in its order (amqp-behaviour
// §9.3). The HTTP layer prefixes them with "Validation failed" and escapes them where RabbitMQ does.
type InvalidError struct {
	Faults []string
}

// Error returns the texts, one per line.
func (e *InvalidError) Error() string { return strings.Join(e.Faults, "\n") }

// applyTargets maps each apply-to value to its targets. RabbitMQ 3.10 knows the first three. The
// others were added in 3.12 and are accepted so that its definitions can be imported.
var applyTargets = map[string]targetSet{
	"all":            targetsOf(TargetClassic, TargetQuorum, TargetStream, TargetExchange),
	"queues":         targetsOf(TargetClassic, TargetQuorum, TargetStream),
	"exchanges":      targetsOf(TargetExchange),
	"classic_queues": targetsOf(TargetClassic),
	"quorum_queues":  targetsOf(TargetQuorum),
	"streams":        targetsOf(TargetStream),
	applyToDefault:   targetsOf(TargetClassic, TargetQuorum, TargetStream, TargetExchange),
}

// applyToDefault is the apply-to value of a policy that omits it.
const applyToDefault = ""

// ValidatePolicy returns an *InvalidError if p is not a valid policy or, with operator set, a valid
// operator policy.
func ValidatePolicy(p Policy, operator bool) error {
	return p.scopeError(appendFault(nil, definitionFault(p.Definition, allowedKeys{operator: operator})))
}

// ValidateScope is ValidatePolicy for only the pattern and apply-to.
func ValidateScope(p *Policy) error { return p.scopeError(nil) }

// scopeError adds the errors of the pattern and apply-to to faults. It returns nil if there are none at all.
func (p *Policy) scopeError(faults []string) error {
	if _, known := applyTargets[p.ApplyTo]; !known {
		faults = append(faults, applyToFault(p.ApplyTo))
	}
	faults = appendFault(faults, patternFaultText(CheckPattern(p.Pattern)))
	if len(faults) > 0 {
		return &InvalidError{faults}
	}
	return nil
}

// DecodePolicy builds and validates a policy from the JSON object of an HTTP request or a definitions
// file. pattern and definition are required, priority and apply-to are optional, and other members are
// ignored. A fractional priority is truncated. The values in raw are normalised in place and shared
// with the policy. The error is an *InvalidError.
func DecodePolicy(vhost, name string, raw map[string]any, operator bool) (Policy, error) {
	return decodePolicy(vhost, name, raw, allowedKeys{operator: operator})
}

// DecodeImported is like DecodePolicy but also accepts unknown keys, which another broker's release or
// plugins may define, and what earlier releases allowed: oversized patterns, and any value for a delivery
// key. Use Definition.Unknown, Definition.Ignored and CheckPattern to find the parts that have no effect.
func DecodeImported(vhost, name string, raw map[string]any, operator bool) (Policy, error) {
	return decodePolicy(vhost, name, raw, allowedKeys{operator: operator, any: true})
}

// allowedKeys says which keys a policy may have.
type allowedKeys struct {
	operator bool // only the keys that an operator policy may set
	any      bool // also unknown keys, invalid delivery keys and oversized patterns
}

// allows reports whether the row's key may be set. row is nil for an unknown key.
func (k allowedKeys) allows(row *Row) bool {
	return k.any || row != nil && !(k.operator && row.Operator == Refused)
}

// Unknown lists the keys that have no effect because this release does not know them,
// in alphabetical order.
func (d Definition) Unknown() (keys []string) {
	for key := range d {
		if index.byKey[key] == nil && !slices.Contains(federationKeys, key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func decodePolicy(vhost, name string, raw map[string]any, may allowedKeys) (Policy, error) {
	p := Policy{Vhost: vhost, Name: name, ApplyTo: "all"}
	var faults []string
	fault := func(text string) { faults = appendFault(faults, text) }

	fault(p.decodeDefinition(raw, may))
	if v, present := raw["apply-to"]; present {
		p.ApplyTo = plainText(Normalise(v))
		if _, known := applyTargets[p.ApplyTo]; !known || p.ApplyTo == "" {
			fault(applyToFault(p.ApplyTo))
		}
	}
	fault(p.decodePattern(raw, may))
	fault(p.decodePriority(raw))
	if len(faults) > 0 {
		return Policy{}, &InvalidError{faults}
	}
	return p, nil
}

func (p *Policy) decodeDefinition(raw map[string]any, may allowedKeys) (fault string) {
	v, present := raw["definition"]
	if !present {
		return missing("definition", p.Name)
	}
	switch v := Normalise(v).(type) {
	case map[string]any:
		p.Definition = v
		return definitionFault(v, may)
	case Definition:
		p.Definition = v
		return definitionFault(v, may)
	case []any:
		if len(v) == 0 {
			return definitionFault(nil, may)
		}
		return "definition must be a dictionary: " + term(v)
	default:
		validator := "policy_validator"
		if may.operator {
			validator = "operator_policy_validator"
		}
		return "parse error while reading policy definition: " + term(v) + ". Validator: " + validator + "."
	}
}

func (p *Policy) decodePattern(raw map[string]any, may allowedKeys) (fault string) {
	v, present := raw["pattern"]
	if !present {
		return missing("pattern", p.Name)
	}
	pattern, isText := v.(string)
	if !isText {
		return "pattern should be a binary but was " + term(Normalise(v))
	}
	p.Pattern = pattern
	err := CheckPattern(pattern)
	if may.any && TooLarge(err) {
		return ""
	}
	return patternFaultText(err)
}

func (p *Policy) decodePriority(raw map[string]any) (fault string) {
	v, present := raw["priority"]
	if !present {
		return ""
	}
	switch v := Normalise(v).(type) {
	case int64:
		p.Priority = int(v)
	case float64:
		p.Priority = int(v)
	default:
		return "priority should be a number, actually was " + term(v)
	}
	return ""
}

func appendFault(faults []string, fault string) []string {
	if fault == "" {
		return faults
	}
	return append(faults, fault)
}

func missing(key, name string) string { return `Key "` + key + `" not found in ` + name }

func applyToFault(v string) string {
	return "apply-to '" + v + "' unrecognised; should be 'queues', 'exchanges' or 'all'"
}

// patternFaultText returns RabbitMQ's text for an error from CheckPattern, or "" if err is nil. The
// offset moves to a second line if it does not fit on the first.
func patternFaultText(err error) string {
	if err == nil {
		return ""
	}
	bad := err.(*PatternError)
	const start = "pattern should be regular expression but is invalid: "
	message, _ := amqp.QuoteTerm(bad.Message)
	line := start + "{" + message + "," + term(bad.Offset) + "}"
	if len(line) > lineWidth {
		line = start + "{" + message + ",\n" + strings.Repeat(" ", len(start)+1) + term(bad.Offset) + "}"
	}
	return line
}

// definitionFault returns the first error in a policy's definition, or "". Unknown keys are reported
// only if all known keys are valid.
func definitionFault(d Definition, may allowedKeys) string {
	if len(d) == 0 {
		return "no policy provided"
	}
	var unknown []string
	for _, key := range sortedKeys(d) {
		if !may.allows(index.byKey[key]) && (may.operator || !slices.Contains(federationKeys, key)) {
			unknown = append(unknown, key)
		}
	}
	for _, row := range validationOrder {
		if !may.allows(row) || may.any && row.Delivery {
			continue
		}
		for _, key := range [...]string{row.Key, row.Alias} {
			if v, present := d[key]; present && key != "" {
				if fault := row.policyFault(v, d, may.operator); fault != "" {
					return fault
				}
			}
		}
	}
	if fault := federationFault(d); fault != "" && !may.operator && !may.any {
		return fault
	}
	if fairFault(d) != "" && !may.any {
		return fairFault(d)
	}
	if len(unknown) > 0 {
		return pairsTerm(d, unknown) + " are not recognised policy settings"
	}
	return ""
}

// validationOrder lists the rows that have a policy key, in the order in which they are checked.
var validationOrder = orderForValidation(Table)

func orderForValidation(table []Row) []*Row {
	var rows []*Row
	for i := range table {
		if table[i].Key != "" {
			rows = append(rows, &table[i])
		}
	}
	slices.SortStableFunc(rows, func(a, b *Row) int {
		if a.Group != b.Group {
			return int(a.Group) - int(b.Group)
		}
		if a.Group == GroupMirror {
			return 0
		}
		return strings.Compare(a.Key, b.Key)
	})
	return rows
}

// policyFault returns the error text for value v of the row's key in definition d, or "".
func (r *Row) policyFault(v any, d Definition, operator bool) string {
	if r.Group == GroupMirror && !operator {
		if _, present := d["ha-mode"]; !present {
			return "ha-mode must be specified to specify ha-params, ha-sync-mode or ha-promote-on-shutdown"
		}
	}
	if r.Key == "ha-mode" {
		if !r.Policy.accepts(v) {
			return strings.ReplaceAll(r.Invalid, "{v}", term(v))
		}
		return paramsFault(v.(string), d)
	}
	if r.Policy.accepts(v) {
		return ""
	}
	return strings.ReplaceAll(r.Invalid, "{v}", term(v))
}

// paramsFault checks ha-params, which may be absent, against a valid ha-mode.
func paramsFault(mode string, d Definition) string {
	params, present := d["ha-params"]
	switch mode {
	case "all":
		if present {
			return `ha-mode="all" does not take parameters`
		}
	case "exactly":
		if n, ok := params.(int64); ok && n > 0 {
			return ""
		}
		return `ha-mode="exactly" takes an integer, ` + given(params, present) + " given"
	case "nodes":
		return nodesFault(params, present)
	}
	return ""
}

func nodesFault(params any, present bool) string {
	nodes, isList := params.([]any)
	if !isList {
		return `ha-mode="nodes" takes a list, ` + given(params, present) + " given"
	}
	if len(nodes) == 0 {
		return `ha-mode="nodes" list must be non-empty`
	}
	var others []any
	for _, node := range nodes {
		if _, isText := node.(string); !isText {
			others = append(others, node)
		}
	}
	if len(others) > 0 {
		return `ha-mode="nodes" takes a list of strings, ` + term(others) + " was not a string"
	}
	return ""
}

// given formats a value that may be missing.
func given(v any, present bool) string {
	if !present {
		return "none"
	}
	return term(v)
}
