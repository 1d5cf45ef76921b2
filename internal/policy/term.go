package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"amqpd/amqp"
)

// RabbitMQ's texts about policies quote JSON values in the notation of Erlang
// terms: text as <<"x">>, pairs as {a,b}. This file writes that notation
// (amqp-behaviour §9.3).

// atom is an Erlang atom: a word that is printed bare.
type atom string

// tuple is an Erlang tuple.
type tuple []any

// lineWidth is the width beyond which Erlang's printer breaks a list or tuple into several lines.
const lineWidth = 78

// Term formats a Definition value on one line, as in RabbitMQ's error texts for policies and
// parameters: "x" becomes <<"x">>.
func Term(v any) string { return term(v) }

// PairsTerm formats an object as a list of pairs sorted by name: [{<<"a">>,1}].
func PairsTerm(m map[string]any) string { return pairsTerm(m, sortedKeys(m)) }

// term formats v on one line. It accepts the types of a Definition, atom and tuple.
func term(v any) string { return string(appendTerm(nil, v)) }

// appendTerm appends term(v) to dst. It uses a single buffer because a value may be nested ten
// thousand levels deep.
func appendTerm(dst []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(dst, "null"...)
	case atom:
		return append(dst, v...)
	case string:
		return append(dst, binaryTerm(v)...)
	case float64:
		return append(dst, amqp.Double(v).Format()...)
	case tuple:
		return append(appendTerms(append(dst, '{'), v), '}')
	case []any:
		if text, ok := listAsText(v); ok {
			return append(dst, text...)
		}
		return append(appendTerms(append(dst, '['), v), ']')
	case map[string]any:
		dst = append(dst, "#{"...)
		for i, key := range sortedKeys(v) {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendTerm(append(append(dst, binaryTerm(key)...), " => "...), v[key])
		}
		return append(dst, '}')
	default:
		return fmt.Append(dst, v)
	}
}

func appendTerms(dst []byte, list []any) []byte {
	for i := range list {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendTerm(dst, list[i])
	}
	return dst
}

// pairsTerm formats the given keys of m as a list of pairs. If the list is too long for one line, each
// pair gets its own line, and a value that does not fit beside its key goes on the next line.
func pairsTerm(m map[string]any, keys []string) string {
	pairs := make([]string, len(keys))
	for i, key := range keys {
		pairs[i] = term(tuple{key, m[key]})
	}
	line := "[" + strings.Join(pairs, ",") + "]"
	if len(line) <= lineWidth {
		return line
	}
	for i, key := range keys {
		if len(pairs[i])+2 > lineWidth {
			pairs[i] = "{" + term(key) + ",\n  " + term(m[key]) + "}"
		}
	}
	return "[" + strings.Join(pairs, ",\n ") + "]"
}

// binaryTerm formats s as an Erlang binary: as characters if all bytes are printable in Latin-1, and
// otherwise as numbers.
func binaryTerm(s string) string {
	if s == "" {
		return "<<>>"
	}
	quoted, printable := amqp.QuoteTerm(s)
	if printable {
		return "<<" + quoted + ">>"
	}
	numbers := make([]string, len(s))
	for i := range len(s) {
		numbers[i] = strconv.Itoa(int(s[i]))
	}
	return "<<" + strings.Join(numbers, ",") + ">>"
}

// listAsText formats a list of printable character codes as a quoted string, as Erlang does.
func listAsText(list []any) (string, bool) {
	if len(list) == 0 {
		return "", false
	}
	text := make([]byte, len(list))
	for i, v := range list {
		code, ok := v.(int64)
		if !ok || code < 0 || code > 255 {
			return "", false
		}
		text[i] = byte(code)
	}
	return amqp.QuoteTerm(string(text))
}

func sortedKeys(m map[string]any) []string {
	keys := make([]string, 0, len(m))
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// plainText formats a value as RabbitMQ does between single quotes: a string verbatim, and anything
// else as a term.
func plainText(v any) string {
	if s, ok := v.(string); ok {
		return s
	}
	return term(v)
}
