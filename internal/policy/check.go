package policy

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"amqpd/amqp"
)

// Form is the kind of value that an argument or policy key accepts.
type Form uint8

// The forms. FormAny accepts every value.
const (
	FormAny     Form = iota
	FormInteger      // any integer type, between Min and Max
	FormText         // a long string or JSON string
	FormName         // a string of Min to MaxName bytes
	FormWord         // one of the strings in Words
	FormFlag         // true or false
	FormAge          // digits followed by one of the units Y M D h m s
	FormNodes        // a value of ha-params, which depends on ha-mode
	FormCount        // FormInteger, or one of the strings in Words
	FormOffset       // a start position in a stream
	FormCredit       // a table, which is not checked here
	FormNone         // the argument or policy key does not exist
	FormNumber       // a finite number of any type, at least Min
	FormRate         // a string that ParseRate accepts
)

// Stage determines when an argument is checked during a declaration. The order matters because only
// the first error is reported (amqp-behaviour §4.1).
type Stage uint8

// The stages. StageResource runs first, then StageKind, then StageValue. Next, arguments that the
// queue type does not support are rejected, and StageCreate runs last.
const (
	StageValue    Stage = iota // most arguments
	StageResource              // names another exchange
	StageKind                  // selects the queue type
	StageCreate                // when the queue is created or the consumer added
)

// Check describes the valid values and the error texts for invalid ones. Each text is the part after
// "invalid arg … for …: ", unless Whole is set. In the texts, {v} stands for the value, {t} for its
// type, {arg} for the argument and {res} for the resource.
type Check struct {
	Form  Form
	Min   int64    // smallest valid integer; unless Min is negative, a negative value gets value_negative
	Max   int64    // largest valid integer
	Words []string // valid strings for FormWord and FormCount

	Low   string // text for a non-negative integer below Min
	High  string // text for an integer above Max
	Bad   string // text for a string not in Words, or an invalid age
	Wrong string // text for a value of the wrong type

	Want string // describes the valid values, for one text that replaces all of the above

	Needs    string   // another argument that must also be present
	Lacking  string   // text for when Needs is missing
	Excludes []string // other arguments that must be absent

	Whole bool  // Low, High and Wrong are complete texts
	Crash bool  // an invalid value closes the connection with 541
	Stage Stage // when the check runs
}

// Error texts shared by many checks (amqp-behaviour §4.4).
const (
	tailInteger  = `"expected integer, got {t}"`
	tailNegative = `{value_negative,{v}}`
	tailZero     = `{value_zero,0}`
	tailTooLarge = `{value_too_large,{v}}`
	tailWrong    = `{unacceptable_type,{t}}`
	tailLong     = `longer than 255 bytes`
)

// Bounds of values.
const (
	maxMillis   = 315_360_000_000 // ten years in ms; the maximum message TTL and queue expiry
	maxSegment  = 3_000_000_000   // bytes
	maxReplicas = 1_000           // replicas of one queue; more than the nodes of any cluster
)

// longString is the AMQP type required for strings.
const longString = "longstr"

// atLeast returns the check for an integer with only a lower bound.
func atLeast(least int64) Check {
	return Check{Form: FormInteger, Min: least, Max: math.MaxInt64, Low: tailZero}
}

func between(least, most int64, low, high string) Check {
	return Check{Form: FormInteger, Min: least, Max: most, Low: low, High: high}
}

func word(bad string, words ...string) Check {
	return Check{Form: FormWord, Words: words, Bad: bad}
}

// fault describes why a value is invalid. The zero value means that it is valid.
type fault struct {
	text  string
	whole bool // text is complete, not the part after "invalid arg …"
	crash bool // the channel crashes in RabbitMQ
}

// check validates the value v, whose AMQP type is typeName.
func (c *Check) check(typeName string, v any) fault {
	f := c.fault(typeName, v)
	if f.text != "" {
		f.text = strings.NewReplacer("{v}", plainText(v), "{t}", typeName).Replace(f.text)
		f.crash = f.crash || c.Crash
	}
	return f
}

// fault is like check but leaves the placeholders in the text.
func (c *Check) fault(typeName string, v any) fault {
	switch c.Form {
	case FormInteger:
		return c.integerFault(v)
	case FormCount:
		if _, isText := v.(string); isText {
			return c.wordFault(v)
		}
		return c.integerFault(v)
	case FormText:
		return c.textFault(typeName)
	case FormName:
		if name, ok := v.(string); ok && len(name) > MaxName {
			return fault{text: tailLong}
		} else if ok && int64(len(name)) < c.Min {
			return c.wrong()
		}
		return c.textFault(typeName)
	case FormNumber:
		if n, ok := numberOf(v); !ok || n < float64(c.Min) {
			return c.wrong()
		}
	case FormRate:
		_, ok := rateOf(v)
		if !ok {
			return c.wrong()
		}
	case FormWord:
		if f := c.textFault(typeName); f.text != "" {
			return f
		}
		return c.wordFault(v)
	case FormFlag:
		if _, isFlag := v.(bool); !isFlag {
			return c.wrong()
		}
	case FormAge:
		if f := c.textFault(typeName); f.text != "" {
			return f
		}
		return c.ageFault(v.(string))
	case FormOffset:
		return c.offsetFault(typeName, v)
	}
	return fault{}
}

func (c *Check) integerFault(v any) fault {
	n, whole := v.(int64)
	switch {
	case !whole:
		return fault{text: tailInteger}
	case n < 0 && c.Min >= 0:
		return fault{text: tailNegative}
	case n < c.Min:
		return fault{text: cmp.Or(c.Low, c.Want), whole: c.Whole}
	case n > c.Max:
		return fault{text: cmp.Or(c.High, c.Want), whole: c.Whole}
	}
	return fault{}
}

func (c *Check) textFault(typeName string) fault {
	if typeName == longString {
		return fault{}
	}
	return c.wrong()
}

func (c *Check) wrong() fault {
	if c.Wrong != "" {
		return fault{text: c.Wrong, whole: c.Whole}
	}
	return fault{text: tailWrong}
}

func (c *Check) wordFault(v any) fault {
	if word, ok := v.(string); ok && slices.Contains(c.Words, word) {
		return fault{}
	}
	return fault{text: cmp.Or(c.Bad, c.Want)}
}

func (c *Check) ageFault(age string) fault {
	if _, ok := ParseAge(age); !ok {
		return fault{text: c.Bad}
	}
	return fault{}
}

// offsetFault checks x-stream-offset (amqp-behaviour §7).
func (c *Check) offsetFault(typeName string, v any) fault {
	switch v := v.(type) {
	case int64, uint64: // an offset, or a time if the type is timestamp
		return fault{}
	case amqp.Value:
		if text, is := v.Binary(); is {
			return c.offsetFault(typeName, text)
		}
	case string:
		if v == "first" || v == "last" || v == "next" {
			return fault{}
		}
		f := c.ageFault(v)
		f.text = strings.ReplaceAll(f.text, "{pair}", term(tuple{atom(typeName), v}))
		return f
	}
	return fault{text: strings.ReplaceAll(c.Bad, "{pair}", typeName)}
}

// accepts reports whether v is valid in a policy. Policy values have no AMQP type, so a string counts
// as a long string. The error text comes from Row.Invalid.
func (c *Check) accepts(v any) bool {
	typeName := "policy value"
	if _, isText := v.(string); isText {
		typeName = longString
	}
	return c.fault(typeName, v).text == ""
}

// ageUnits gives the length of each FormAge unit in ms.
var ageUnits = map[string]int64{
	"Y": 365 * 86_400_000,
	"M": 30 * 86_400_000,
	"D": 86_400_000,
	"h": 3_600_000,
	"m": 60_000,
	"s": 1_000,
}

// ParseAge parses a duration such as "7D", as used by x-max-age and x-stream-offset: a positive count
// followed by Y (365 days), M (30 days), D, h, m or s. It returns milliseconds, or the largest int64
// on overflow (amqp-behaviour §4.4, §7).
func ParseAge(text string) (ms int64, ok bool) {
	digits := 0
	for digits < len(text) && text[digits] >= '0' && text[digits] <= '9' {
		digits++
	}
	unit, known := ageUnits[text[digits:]]
	if digits == 0 || !known {
		return 0, false
	}
	count, err := strconv.ParseInt(text[:digits], 10, 64)
	if err != nil || count > math.MaxInt64/unit {
		return math.MaxInt64, true
	}
	return count * unit, count > 0
}
