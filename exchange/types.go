package exchange

import "amqpd/amqp"

// Type describes an exchange type.
type Type struct {
	// Name is the type's name in exchange.declare.
	Name Kind
	// Description is shown by the management API.
	Description string
	// Cacheable types route by the routing key alone.
	Cacheable bool
	// ReplaysHistory types have their recent messages replayed to each new
	// binding; see [History].
	ReplaysHistory bool
	// Delays is set if the type holds back messages with an x-delay header; see [Delay].
	Delays bool

	// checkArguments checks a declaration; nil accepts everything.
	checkArguments func(args amqp.Table) *amqp.Error
	// checkBinding returns the error text for an invalid binding from x, or "". A nil function accepts
	// everything.
	checkBinding func(x Exchange, b Binding) string
	// build returns an empty matcher for x, whose arguments have been checked.
	build func(x Exchange, env env) matcher
}

// types lists all exchange types (amqp-behaviour §3.5). A new type needs a file and a row here;
// TestConformance covers every row.
//
// The hash types are not Cacheable even when they hash only the key. Their publishers use many keys,
// each a few times, so caching would cost more than hashing.
var types = []Type{
	{
		Name: Direct, Description: "AMQP direct exchange, as per the AMQP specification",
		Cacheable: true, build: newDirect,
	},
	{
		Name: Fanout, Description: "AMQP fanout exchange, as per the AMQP specification",
		Cacheable: true, build: newFanout,
	},
	{
		Name: Topic, Description: "AMQP topic exchange, as per the AMQP specification",
		Cacheable: true, build: newTopic,
	},
	{
		Name: Headers, Description: "AMQP headers exchange, as per the AMQP specification",
		checkBinding: checkMatchArgument, build: newHeaders,
	},
	{
		Name: ConsistentHash, Description: "Consistent Hashing Exchange",
		checkArguments: checkHashArguments, checkBinding: checkWeight, build: newConsistentHash,
	},
	{
		Name: Random, Description: "AMQP Random Exchange. Like a direct exchange, but randomly chooses who to route to.",
		build: newRandom,
	},
	{
		Name: LocalRandom, Description: "Picks one random local binding (queue) to route via (to).",
		checkBinding: checkLocalBinding, build: newLocalRandom,
	},
	{
		Name: ModulusHash, Description: "Modulus Hashing Exchange",
		build: newModulusHash,
	},
	{
		Name: RecentHistory, Description: "Recent History Exchange.",
		ReplaysHistory: true, checkArguments: checkHistoryLength, build: newFanout,
	},
	{
		Name: JMSTopic, Description: "JMS selector exchange",
		checkBinding: checkSelector, build: newJMSTopic,
	},
	{
		Name: DelayedMessage, Description: "Delayed Message Exchange.",
		Delays: true, checkArguments: checkDelayedType, checkBinding: checkInnerBinding, build: newInner,
	},
	{
		Name: FederationUpstream, Description: "Federation upstream helper exchange",
		checkArguments: checkMaxHops, build: newFederationUpstream,
	},
}

// typesByName indexes types. It is filled by init to avoid an initialization cycle, since the
// functions of x-delayed-message look up other types.
var typesByName = map[string]*Type{}

func init() {
	for i := range types {
		typesByName[string(types[i].Name)] = &types[i]
	}
}

// Types returns a copy of the list of exchange types.
func Types() []Type { return append([]Type(nil), types...) }

// TypeNamed returns the named type and whether it exists.
func TypeNamed(name string) (Type, bool) {
	if t := typesByName[name]; t != nil {
		return *t, true
	}
	return Type{}, false
}

// RoutesAs returns the type that x routes by: its x-delayed-type for an x-delayed-message exchange,
// and otherwise its own type. ok is false if that type is unknown.
func (x Exchange) RoutesAs() (t Type, ok bool) {
	if x.Type == DelayedMessage {
		return TypeNamed(innerType(x.Arguments))
	}
	return TypeNamed(x.Type)
}

// env holds the dependencies of a matcher.
type env struct {
	// pick returns a uniformly distributed random number below n, which is at least 1. It is called
	// concurrently.
	pick func(n uint64) uint64
	// local reports whether this node leads a queue. It is called concurrently.
	local func(queue string) bool
	// isStream reports whether a queue is a stream. It may be nil.
	isStream func(queue string) bool
}

// matcher indexes the bindings of one exchange in the way that its type needs. add and remove have
// exclusive access. Calls of match run concurrently and keep their scratch space in the Result.
type matcher interface {
	// add inserts a new binding.
	add(b *bound)
	// remove deletes a binding that was added before.
	remove(b *bound)
	// match adds the destinations that match m to res. keys holds the routing key followed by the CC
	// and BCC keys.
	match(m *Message, keys [][]byte, res *Result)
}
