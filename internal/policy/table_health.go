package policy

// HealthKey is the policy key that says which states of a queue or an exchange are intended. Only the findings use it.
const HealthKey = "health"

// The values of HealthKey.
const (
	HealthRelaxed = "relaxed"
	HealthStrict  = "strict"
)

var healthRow = Row{
	Key: HealthKey, On: OnPolicy,
	Doc:     "With relaxed, Health shows a backlog and dropped messages with the severity info. With strict, it warns even if there has never been a consumer. It also applies to an exchange's unroutable messages.",
	Arg:     Check{Form: FormNone},
	Policy:  word("invalid", HealthRelaxed, HealthStrict),
	Invalid: `health must be "relaxed" or "strict", got {v}`, Group: GroupPlain, Operator: PolicyWins,
	Kinds: [kinds]Use{Classic: {Policy: PolicyWins}, Quorum: {Policy: PolicyWins}, Stream: {Policy: PolicyWins}},
	Set:   text(func(s *Settings, v string) { s.Health = v }),
}
