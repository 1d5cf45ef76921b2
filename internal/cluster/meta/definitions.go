package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"

	"amqpd/amqp"
	"amqpd/internal/rabbitmq"
)

// Names of the sections of RabbitMQ's definitions JSON (management-api §13).
const (
	sectionUsers            = "users"
	sectionVhosts           = "vhosts"
	sectionPermissions      = "permissions"
	sectionTopicPermissions = "topic_permissions"
	sectionParameters       = "parameters"
	sectionGlobalParameters = "global_parameters"
	sectionPolicies         = "policies"
	sectionQueues           = "queues"
	sectionExchanges        = "exchanges"
	sectionBindings         = "bindings"
)

// RabbitMQVersion is the default value of the rabbit_version field that Export writes.
const RabbitMQVersion = rabbitmq.Version

// ErrNotJSON means that the definitions are not a single JSON object.
var ErrNotJSON = errors.New("definitions are not a JSON object")

// ImportError describes an error in a definitions file and its location.
type ImportError struct {
	Section string // "queues", "users", ...
	Index   int    // index of the item in its section; -1 for the section itself
	Object  string // describes the item, such as "queue 'q1' in vhost '/'"; "" if unknown
	Field   string // "" if the error is not about a single field

	// Err is the cause. It may be a *policy.InvalidError, a *policy.ArgumentError or an *Error. An
	// *Error with Kind "vhost" and ErrNotFound corresponds to RabbitMQ's no_such_vhost.
	Err error
}

// LacksVhost reports whether the item names no virtual host, as in the export of a single one.
func (e *ImportError) LacksVhost() bool { return e.Field == "vhost" && errors.Is(e.Err, errMissing) }

// maxObject is the maximum length of Object in an error message, in bytes.
const maxObject = 512

// Error returns a message such as `definitions: queues[3], queue 'q1' in vhost '/', field "durable":
// missing`.
func (e *ImportError) Error() string {
	text := "definitions: " + e.Section
	if e.Index >= 0 {
		text += fmt.Sprintf("[%d]", e.Index)
	}
	if e.Object != "" {
		text += ", " + amqp.Cut(e.Object, maxObject)
	}
	if e.Field != "" {
		text += fmt.Sprintf(", field %q", e.Field)
	}
	return text + ": " + e.Err.Error()
}

// Unwrap returns the underlying error.
func (e *ImportError) Unwrap() error { return e.Err }

// LimitsParameterName is the name of the only parameter of the component ComponentVhostLimits.
const LimitsParameterName = "limits"

// ComponentChecked holds the broker's marks on the parameters of links. They are neither listed nor exported.
const ComponentChecked = "internal_checked"

// AppliedPrefix, followed by a name of amqpd apply, names the parameter that says which objects of a virtual host that name
// owns. Its component is ComponentChecked, which is neither listed nor exported.
const AppliedPrefix = "applied_"

// RuntimeParameters iterates over the parameters of a virtual host as RabbitMQ lists them: those from
// Parameters, followed by the operator policies and the limits, which RabbitMQ treats as parameters.
func (v *View) RuntimeParameters(vhost string) iter.Seq[*Parameter] {
	return func(yield func(*Parameter) bool) {
		for p := range v.Parameters(vhost) {
			if p.Component != ComponentChecked && !yield(p) {
				return
			}
		}
		for _, p := range v.OperatorPolicies(vhost) {
			if !yield(operatorPolicyParameter(p)) {
				return
			}
		}
		if info, ok := v.Vhost(vhost); ok && len(info.Limits) > 0 {
			value := mustJSON(limitsJSON(info.Limits))
			yield(&Parameter{info.Name, ComponentVhostLimits, LimitsParameterName, value})
		}
	}
}

func operatorPolicyParameter(p Policy) *Parameter {
	return &Parameter{p.Vhost, ComponentOperatorPolicy, p.Name, mustJSON(struct {
		ApplyTo    string          `json:"apply-to"`
		Definition json.RawMessage `json:"definition"`
		Pattern    string          `json:"pattern"`
		Priority   int             `json:"priority"`
	}{p.ApplyTo, definitionJSON(p.Definition), p.Pattern, p.Priority})}
}

// mustJSON marshals a value that consists only of strings, numbers and valid JSON.
func mustJSON(value any) json.RawMessage {
	text, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("BUG: meta: %T cannot be JSON: %v", value, err))
	}
	return text
}
