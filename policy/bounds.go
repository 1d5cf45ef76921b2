package policy

import "amqpd/amqp"

// The most that users may send, whichever way it comes. AMQP, the HTTP API and the
// import of definitions take these numbers and no others, so that each can show,
// export and read back what another has stored.
const (
	MaxName      = amqp.MaxShortString // bytes
	MaxDepth     = amqp.MaxDepth       // levels
	MaxPattern   = 8 << 10             // bytes, and instructions that a regular expression compiles to
	MaxPatterns  = 128 * MaxPattern    // the same for all policies of a virtual host
	MaxRules     = 64 << 20            // bytes of all parameters and policies of a virtual host
	MaxMessage   = 512 << 20           // bytes of a body, whatever max-message-size says
	MaxArguments = 120 << 10           // bytes of a table in AMQP, whose frames have 128 KiB by default
	MaxBody      = 1 << 20             // bytes of an HTTP request, and of a value that is kept as JSON
	MaxLargeBody = 512 << 20           // the same where it holds definitions or a message
)

// Bound is a limit as the docs tell of it.
type Bound struct {
	Of   string // what is limited
	Most int
	Unit string
	Past string // what a user gets who sends more
}

// Bounds are all limits on what users send that no setting changes.
var Bounds = []Bound{
	{"Names of virtual hosts, users, exchanges, queues, policies and parameters, and routing keys. They are UTF-8", MaxName, "octets", "400 over HTTP; AMQP has no room for more, and closes the connection with 501 where it is not UTF-8"},
	{"Nesting of arguments, and of the values of parameters", MaxDepth, "levels", "400 over HTTP, 406 over AMQP"},
	{"Regular expressions of policies, permissions and filters: their length, and what they compile to, where `(ab){100}` counts 200", MaxPattern, "characters", "400 over HTTP: regular expression is too large"},
	{"The same for all policies of a virtual host together", MaxPatterns, "characters", "400 over HTTP"},
	{"All parameters and policies of a virtual host together, and all global parameters", MaxRules, "octets", "400"},
	{"The body of a message, where `max-message-size` allows that much", MaxMessage, "octets", "400 over HTTP, 406 over AMQP"},
	{"Arguments, and the headers of a message that comes over HTTP, as AMQP encodes them", MaxArguments, "octets", "400 over HTTP, 406 over AMQP"},
	{"The body of an HTTP request. The value of a parameter, and a policy, wherever they come from", MaxBody, "octets", "400"},
	{"The same with definitions, or with a message to publish, which may also have twice `max-message-size` and 1 MiB at most", MaxLargeBody, "octets", "400"},
}

// DeepJSON tells whether JSON text nests deeper than MaxDepth.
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
