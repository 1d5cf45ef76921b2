package policy

// LimitScope says whether a limit applies to a virtual host or a user.
type LimitScope uint8

// The scopes of limits.
const (
	VhostLimits LimitScope = iota
	UserLimits
)

// limitScopeNames holds the names of the scopes in error texts.
var limitScopeNames = [...]string{VhostLimits: "limits", UserLimits: "user-limits"}

// Limit is a number that an administrator may set on a virtual host or a user.
// A negative value means that there is no limit.
type Limit struct {
	Scope LimitScope
	Name  string
	Doc   string // one sentence of user documentation
}

// Limits lists all limits. It must not be modified.
var Limits = []Limit{
	{VhostLimits, "max-connections", "Maximum number of open connections to the virtual host."},
	{VhostLimits, "max-queues", "Maximum number of queues in the virtual host."},
	{VhostLimits, "max-stored-bytes", "Size of the virtual host's messages at which its publishers are blocked."},
	{VhostLimits, "max-publish-rate", "Messages a second to which the virtual host's publishers are slowed."},
	{UserLimits, "max-connections", "Maximum number of connections that the user may have open."},
	{UserLimits, "max-channels", "Maximum number of channels that the user may have open, across all connections."},
	{UserLimits, "max-publish-rate", "Messages a second to which the user's publishers are slowed, across all connections."},
}

// RabbitMQHasLimit reports whether RabbitMQ knows the limit of this name.
func RabbitMQHasLimit(name string) bool {
	return name == "max-connections" || name == "max-queues" || name == "max-channels"
}

// ValidateLimits checks a set of limits decoded from JSON. The error is an *InvalidError.
func ValidateLimits(scope LimitScope, limits map[string]any) error {
	known := map[string]bool{}
	var faults []string
	for _, limit := range Limits {
		if limit.Scope != scope {
			continue
		}
		known[limit.Name] = true
		v, present := limits[limit.Name]
		if !present {
			continue
		}
		if _, isWhole := Normalise(v).(int64); !isWhole {
			faults = append(faults, limit.Name+" should be a number, actually was "+term(Normalise(v)))
		}
	}
	var unknown []string
	for _, name := range sortedKeys(limits) {
		if !known[name] {
			unknown = append(unknown, name)
		}
	}
	if len(unknown) > 0 {
		text := "Unrecognised terms " + pairsTerm(limits, unknown) + " in " + limitScopeNames[scope]
		faults = append([]string{text}, faults...)
	}
	if len(faults) > 0 {
		return &InvalidError{faults}
	}
	return nil
}
