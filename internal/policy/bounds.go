package policy

import "amqpd/amqp"

// Fixed limits on user input. AMQP, the HTTP API and definition imports all use the same limits, so
// that each can show, export and reload anything that another has stored.
const (
	MaxName      = amqp.MaxShortString // bytes
	MaxDepth     = amqp.MaxDepth       // levels
	MaxPattern   = 8 << 10             // bytes, and compiled instructions, of a regular expression
	MaxPatterns  = 128 * MaxPattern    // total for all policies of a virtual host
	MaxRules     = 64 << 20            // bytes of all parameters and policies of a virtual host
	MaxMessage   = 512 << 20           // bytes of a message body, regardless of max-message-size
	MaxArguments = 120 << 10           // bytes of an encoded table; AMQP frames are 128 KiB by default
	MaxBody      = 1 << 20             // bytes of an HTTP request body, and of a value stored as JSON
	MaxLargeBody = 512 << 20           // bytes of an HTTP request body with definitions or a message
)

// Bound describes a limit for the generated documentation.
type Bound struct {
	Of   string // the thing that is limited
	Most int
	Unit string
	Past string // the response when the limit is exceeded
}

// Bounds lists the limits on user input that cannot be configured.
var Bounds = []Bound{
	{"Names of virtual hosts, users, exchanges, queues, policies and parameters, and routing keys. They must be UTF-8", MaxName, "bytes", "400 over HTTP; AMQP cannot encode a longer name, and invalid UTF-8 closes the connection with 501"},
	{"Nesting depth of arguments and parameter values", MaxDepth, "levels", "400 over HTTP, 406 over AMQP"},
	{"Length and compiled size of a regular expression in a policy, permission or filter (`(ab){100}` counts as 200)", MaxPattern, "characters", "400 over HTTP: regular expression is too large"},
	{"Total compiled size of all policy patterns in a virtual host", MaxPatterns, "characters", "400 over HTTP"},
	{"Total size of the parameters and policies of a virtual host, and of all global parameters", MaxRules, "bytes", "400"},
	{"A message body, even if `max-message-size` is higher", MaxMessage, "bytes", "400 over HTTP, 406 over AMQP"},
	{"AMQP-encoded size of arguments, and of the headers of a message published over HTTP", MaxArguments, "bytes", "400 over HTTP, 406 over AMQP"},
	{"An HTTP request body, and a parameter value or policy from any source", MaxBody, "bytes", "400"},
	{"An HTTP request body with definitions or a message to publish. A publish request is also limited to twice `max-message-size` plus 1 MiB", MaxLargeBody, "bytes", "400"},
}

// DeepJSON reports whether JSON text is nested deeper than MaxDepth.
func DeepJSON(text []byte) bool {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			if depth++; depth > MaxDepth {
				return true
			}
		case c == '}' || c == ']':
			depth--
		}
	}
	return false
}
