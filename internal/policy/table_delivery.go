package policy

import (
	"cmp"
	"math"

	"amqpd/amqp"
	"amqpd/internal/rabbitmq/generation"
)

// The checks that several delivery rows share.
var (
	wantFlag   = Check{Form: FormFlag, Want: "true or false"}
	wantMillis = Check{Form: FormInteger, Min: 1, Max: maxMillis, Want: "a whole number of milliseconds, from 1 up to ten years"}
)

// adjustable is the use of the delivery rows that have a policy key. Streams have no delivery row.
var adjustable = [kinds]Use{Classic: {uncompared, ArgumentWins}, Quorum: {uncompared, ArgumentWins}}

var retryTypes = [...]string{RetryAll: "all", RetryFailed: "failed", RetryReturned: "returned", RetryDisabled: "disabled"}

// deliveryRows is the part of Table for retries, delays, deduplication, groups and prepared messages.
var deliveryRows = completed([]Row{
	{
		Argument: "x-delayed-retry-min", Key: "delayed-retry-min", origin: fromQuorum43, Operator: PolicyWins, laterRule: Minimum, laterWith: generation.RetryByPolicy,
		Doc:   "Milliseconds that a requeued message waits before its first retry. Setting it turns retries on.",
		Arg:   Check{Form: FormInteger, Max: maxMillis, Want: "a whole number of milliseconds, from 0 up to ten years"},
		Kinds: adjustable,
		Set:   setRetryMin,
	},
	{
		Argument: "x-delayed-retry-multiplier", Key: "delayed-retry-multiplier", Operator: PolicyWins,
		Doc:   "Factor by which the wait grows with each retry, 1 or more. Without it, each retry adds the first wait, up to the longest.",
		Arg:   Check{Form: FormNumber, Min: 1, Want: "a number that is 1 or more"},
		Kinds: adjustable,
		Set:   func(s *Settings, v any) { s.Retry.Multiplier, _ = numberOf(v) },
	},
	{
		Argument: "x-delayed-retry-max", Key: "delayed-retry-max", origin: fromQuorum43, Operator: PolicyWins, laterRule: Minimum, laterWith: generation.RetryByPolicy,
		Doc:   "Longest wait before a retry, in milliseconds. The default is the first wait, or a day if there is a multiplier.",
		Arg:   wantMillis,
		Kinds: adjustable,
		Set:   integer(func(s *Settings) *int64 { return &s.Retry.Max }),
	},
	{
		Argument: "x-delayed-retry-type", Key: "delayed-retry-type", origin: fromQuorum43, Operator: PolicyWins, laterRule: PolicyWins, laterWith: generation.RetryByPolicy,
		Doc:   "Which requeued messages wait: all (the default), failed (basic.reject, a closed channel), returned (basic.nack, basic.recover, released) or disabled.",
		Arg:   Check{Form: FormWord, Words: retryTypes[:], Want: "all, failed, returned or disabled"},
		Kinds: adjustable,
		Set:   text(setRetryType),
	},
	{
		Argument: "x-delayed-delivery", Key: "delayed-delivery",
		Doc:   "Holds a message back for the milliseconds in its header x-delay, or until the Unix time in milliseconds in x-opt-delivery-time.",
		Arg:   wantFlag,
		Kinds: adjustable,
		Set:   flag(func(s *Settings, on bool) { s.DelayedDelivery = on }),
	},
	{
		Argument: "x-message-deduplication", Key: "message-deduplication", Alias: "x-message-deduplication",
		Doc:   "Confirms and drops a message if the queue already has one with the same key.",
		Arg:   wantFlag,
		Kinds: adjustable,
		Set:   flag(func(s *Settings, on bool) { s.Deduplicate = on }),
	},
	{
		Argument: "x-deduplication-header", Key: "deduplication-header",
		Doc:   "Header that holds a message's deduplication key, or message_id for that property. The default is x-deduplication-header.",
		Arg:   Check{Form: FormName, Min: 1, Want: "the name of a header, or message_id"},
		Kinds: adjustable,
		Set:   text(func(s *Settings, name string) { s.DeduplicateBy = name }),
	},
	{
		Argument: "x-cache-ttl", Key: "cache-ttl", Alias: "x-cache-ttl",
		Doc:   "Milliseconds that a key or the ID of a prepared message stays known after its message has left the queue.",
		Arg:   wantMillis,
		Kinds: adjustable,
		Set:   integer(func(s *Settings) *int64 { return &s.CacheTTL }),
	},
	{
		Argument: "x-cache-size", Key: "cache-size", Alias: "x-cache-size",
		Doc:   "Number of keys that stay known after their messages have left the queue. The oldest are forgotten first.",
		Arg:   Check{Form: FormInteger, Min: 1, Max: math.MaxInt64, Want: "a whole number of keys, 1 or more"},
		Kinds: adjustable,
		Set:   integer(func(s *Settings) *int64 { return &s.CacheSize }),
	},
	{
		Argument: "x-group-by",
		Doc:      "Delivers messages with the same value of this header, or of routing_key or correlation_id, one at a time and in order.",
		Arg:      Check{Form: FormName, Min: 1, Want: "the name of a header, routing_key or correlation_id", Excludes: []string{"x-max-priority"}},
		Kinds:    [kinds]Use{Classic: {Position: 15}, Quorum: {Position: 16}},
		Set:      text(func(s *Settings, name string) { s.GroupBy = name }),
	},
	{
		Argument: "x-jms-groups", Key: "jms-groups",
		Doc:   "Delivers messages with the same JMSXGroupID to one consumer at a time, which may hold many of them. x-group-by overrides it.",
		Arg:   wantFlag,
		Kinds: adjustable,
		Set:   flag(func(s *Settings, on bool) { s.JMSGroups = on }),
	},
	{
		Argument: "x-prepared-messages",
		Doc:      "Holds a message with the header x-prepare back until one with x-commit or x-rollback and the same ID decides it.",
		Arg:      wantFlag,
		Kinds:    [kinds]Use{Classic: {Position: 16}, Quorum: {Position: 17}},
		Set:      flag(func(s *Settings, on bool) { s.Prepared = on }),
	},
	{
		Argument: "x-prepare-timeout", Key: "prepare-timeout",
		Doc:   "Milliseconds between two questions about a prepared message that is still undecided. The default is a minute.",
		Arg:   wantMillis,
		Kinds: adjustable,
		Set:   integer(func(s *Settings) *int64 { return &s.PrepareTimeout }),
	},
	{
		Argument: "x-prepare-check-exchange", Key: "prepare-check-exchange",
		Doc:   "Exchange that receives the queue's questions about undecided messages.",
		Arg:   Check{Form: FormName, Stage: StageResource, Want: "the name of an exchange"},
		Kinds: adjustable,
		Set:   text(func(s *Settings, name string) { s.HasCheckExchange, s.CheckExchange = true, name }),
	},
	{
		Argument: "x-prepare-check-routing-key", Key: "prepare-check-routing-key",
		Doc:   "Routing key of the questions about undecided messages. The default is the message's own.",
		Arg:   Check{Form: FormName, Want: "a routing key of at most 255 bytes"},
		Kinds: adjustable,
		Set:   text(func(s *Settings, key string) { s.HasCheckKey, s.CheckKey = true, key }),
	},
})

// completed fills in what all delivery rows have in common: a policy key takes the same values as its
// argument, and either can be changed on a running queue. A row without an origin is amqpd's own.
func completed(rows []Row) []Row {
	for i := range rows {
		r := &rows[i]
		r.Delivery, r.Policy = true, Check{Form: FormNone}
		r.origin = cmp.Or(r.origin, fromAmqpd)
		if r.Key != "" {
			r.Policy, r.Group, r.Running = r.Arg, GroupPlain, true
			r.Invalid = "{v} is not a valid " + r.Key + " value: it must be " + r.Arg.Want
		}
	}
	return rows
}

func setRetryMin(s *Settings, v any) { s.Retry.Min, s.Retry.On = v.(int64) }

func setRetryType(s *Settings, name string) {
	for t := range retryTypes {
		if retryTypes[t] == name {
			s.Retry.Type = RetryType(t)
		}
	}
}

// Usable returns the stored or imported arguments of a queue of kind k without those of delivery rows
// that are invalid, and the errors of these. The queue ignores them.
func Usable(k Kind, args amqp.Table) (usable amqp.Table, ignored []*ArgumentError) {
	usable = args
	for _, field := range args {
		row := index.byArgument[field.Key]
		if row == nil || !row.Delivery {
			continue
		}
		bad := row.check(args)
		if row.Kinds[k].Position == 0 {
			bad = foreign(field.Key, k)
		}
		if bad != nil {
			usable, ignored = usable.Without(field.Key), append(ignored, bad)
		}
	}
	return usable, ignored
}

// Ignored returns the errors of the delivery keys in a stored or imported policy that have no effect,
// because their values are invalid.
func (d Definition) Ignored() (faults []string) {
	for _, key := range sortedKeys(d) {
		if row := index.byKey[key]; row != nil && row.Delivery {
			faults = appendFault(faults, row.policyFault(d[key], d, false))
		}
	}
	return faults
}
