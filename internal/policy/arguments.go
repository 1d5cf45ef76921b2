package policy

import (
	"cmp"
	"slices"
	"strings"

	"amqpd/amqp"
)

// tableIndex indexes the rows of Table.
type tableIndex struct {
	byArgument map[string]*Row
	byKey      map[string]*Row
	// equivalence lists each kind's queue arguments in the order in which they are compared.
	equivalence [kinds][]*Row
	// settings lists the rows that can change a kind's settings.
	settings [kinds][]*Row
}

var index = newIndex(Table)

func newIndex(table []Row) *tableIndex {
	x := &tableIndex{byArgument: map[string]*Row{}, byKey: map[string]*Row{}}
	for i := range table {
		row := &table[i]
		if row.Argument != "" {
			x.byArgument[row.Argument] = row
		}
		if row.Key != "" {
			x.byKey[row.Key] = row
		}
		if row.Alias != "" {
			x.byKey[row.Alias] = row
		}
		for k := range Kind(kinds) {
			use := row.use(k)
			if row.On == OnQueue && use.Position > 0 && use.Position != uncompared {
				x.equivalence[k] = append(x.equivalence[k], row)
			}
			if row.Set != nil && (use.Position > 0 || use.Policy > Ignored) {
				x.settings[k] = append(x.settings[k], row)
			}
		}
	}
	for k := range x.equivalence {
		slices.SortFunc(x.equivalence[k], func(a, b *Row) int {
			return cmp.Compare(a.Kinds[k].Position, b.Kinds[k].Position)
		})
	}
	return x
}

// KindOf returns the queue type that x-queue-type selects, by default Classic. The error is an
// *ArgumentError. RabbitMQ reports some other errors before this one, so on error the caller should
// call CheckArguments with the returned kind, Classic, and report its result (amqp-behaviour §4.1).
func KindOf(args amqp.Table) (Kind, error) {
	row := index.byArgument["x-queue-type"]
	if bad := row.check(args); bad != nil {
		return Classic, bad
	}
	name, _ := args.Get(row.Argument)
	word, _ := name.Str()
	kind, _ := ParseKind(word)
	return kind, nil
}

// WithoutUndefinedType returns args without an x-queue-type of "undefined". Some RabbitMQ releases
// export that for a queue without a type, and tools send it back.
func WithoutUndefinedType(args amqp.Table) amqp.Table {
	if v, _ := args.Get("x-queue-type"); v == amqp.LongStr("undefined") {
		return args.Without("x-queue-type")
	}
	return args
}

// CheckArguments checks the arguments of a new queue of kind k in RabbitMQ's order, and returns the
// first error or nil (amqp-behaviour §4.1, §4.4). Unknown arguments are accepted.
func CheckArguments(k Kind, args amqp.Table) *ArgumentError {
	if len(args) == 0 {
		return nil
	}
	for _, stage := range []Stage{StageResource, StageKind, StageValue} {
		if bad := checkStage(OnQueue, stage, k, args); bad != nil {
			return bad
		}
	}
	if bad := checkForeign(OnQueue, k, args); bad != nil {
		return bad
	}
	return checkStage(OnQueue, StageCreate, k, args)
}

// CheckDeadLetterExchange runs only the first stage of CheckArguments, which checks the arguments that
// name an exchange. RabbitMQ checks permissions on the dead-letter exchange after this stage and before
// the others (amqp-behaviour §4.1).
func CheckDeadLetterExchange(args amqp.Table) *ArgumentError {
	return checkStage(OnQueue, StageResource, Classic, args)
}

// CheckConsumerArguments checks the arguments of a consumer on a queue of kind k, and returns the
// first error or nil (amqp-behaviour §5.4, §7). Unknown arguments are accepted.
func CheckConsumerArguments(k Kind, args amqp.Table) *ArgumentError {
	if len(args) == 0 {
		return nil
	}
	if bad := checkStage(OnConsumer, StageValue, k, args); bad != nil {
		return bad
	}
	if bad := checkForeign(OnConsumer, k, args); bad != nil {
		return bad
	}
	return checkStage(OnConsumer, StageCreate, k, args)
}

// CheckExchangeArguments checks the arguments that all exchange types share, and returns the first
// error or nil (amqp-behaviour §3.2).
func CheckExchangeArguments(args amqp.Table) *ArgumentError {
	return checkStage(OnExchange, StageResource, Classic, args)
}

// checkStage checks the arguments of one stage. Arguments that name an exchange are checked even if
// the kind does not support them. Ordinary errors in a StageCreate argument are already reported in
// StageValue.
func checkStage(on Scope, stage Stage, k Kind, args amqp.Table) *ArgumentError {
	for i := range Table {
		row := &Table[i]
		early := stage == StageValue && row.Arg.Stage == StageCreate
		if row.On != on || row.Argument == "" || row.Arg.Stage != stage && !early {
			continue
		}
		if row.Kinds[k].Position == 0 && stage != StageResource {
			continue
		}
		bad := row.check(args)
		if bad != nil && !(early && bad.late()) {
			return bad
		}
	}
	return nil
}

// late reports whether the error is one that RabbitMQ finds only when it creates the queue.
func (e *ArgumentError) late() bool { return e.Whole != "" || e.Code == amqp.CodeInternalError }

// checkForeign rejects arguments that only other kinds support, in the order in which the client sent
// them.
func checkForeign(on Scope, k Kind, args amqp.Table) *ArgumentError {
	for _, field := range args {
		row := index.byArgument[field.Key]
		if row == nil || row.On != on || row.Kinds[k].Position > 0 {
			continue
		}
		if !row.takenBy(k, args) {
			return foreign(field.Key, k)
		}
		if v := plain(field.Value); !row.Policy.accepts(v) {
			return &ArgumentError{Arg: field.Key, Code: amqp.CodePreconditionFailed, Tail: strings.ReplaceAll(row.Invalid, "{v}", field.Value.Describe())}
		}
	}
	return nil
}

// takenBy reports whether kind k takes the row's argument beside the arguments others.
func (r *Row) takenBy(k Kind, others amqp.Table) bool {
	if k == Classic && r.ClassicWith != "" {
		_, beside := others.Get(index.byKey[r.ClassicWith].Argument)
		return beside
	}
	return r.Kinds[k].Position > 0
}

// foreign returns the error for an argument that kind k does not support.
func foreign(argument string, k Kind) *ArgumentError {
	return &ArgumentError{
		Arg: argument, Code: amqp.CodePreconditionFailed,
		Whole: "invalid arg '{arg}' for {res} of queue type " + k.ModuleName(),
	}
}

// check checks the row's argument if it is present in args.
func (r *Row) check(args amqp.Table) *ArgumentError {
	v, found := args.Get(r.Argument)
	if !found {
		return nil
	}
	f := r.Arg.check(v.TypeName(), plain(v))
	if f.text != "" && r.Arg.Want != "" {
		f.text = "it must be " + r.Arg.Want + ", not " + v.Describe()
	}
	for _, other := range r.Arg.Excludes {
		_, present := args.Get(other)
		if present && f.text == "" {
			f.text = "it cannot be combined with " + other
		}
	}
	if f.text == "" && r.Arg.Needs != "" {
		if _, present := args.Get(r.Arg.Needs); !present {
			f.text = r.Arg.Lacking
		}
	}
	if f.text == "" {
		return nil
	}
	bad := &ArgumentError{Arg: r.Argument, Code: amqp.CodePreconditionFailed}
	if f.crash {
		bad.Code = amqp.CodeInternalError
	}
	if f.whole {
		bad.Whole = f.text
	} else {
		bad.Tail = f.text
	}
	return bad
}
