package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// atom is a text that is a name to RabbitMQ, such as the type of an exchange. Only the forms that
// are Erlang's or Elixir's tell it from other texts.
type atom string

// process stands for a process of Erlang, <rabbit@host.1.2.0>.
type process string

// tuple is {a, b} in Erlang.
type tuple []any

// atoms are texts that are names.
func atoms(texts []string) []any {
	list := make([]any, len(texts))
	for i, t := range texts {
		list[i] = atom(t)
	}
	return list
}

// asAtom is a column of names.
func asAtom(_ *call, _ object, v any) any {
	if text, is := v.(string); is {
		return atom(text)
	}
	return v
}

// asTerm makes of a value what terms consist of: atom, process, string, number, []any and tuple.
// Something that is not there is an empty name.
func asTerm(v any) any {
	switch v := v.(type) {
	case atom, process, string, int, int64, json.Number:
		return v
	case nil:
		return atom("")
	case bool:
		return atom(strconv.FormatBool(v))
	case tuple:
		return tuple(asTerms(v))
	case []any:
		return asTerms(v)
	case table:
		list := []any{}
		for _, k := range slices.Sorted(maps.Keys(v)) {
			list = append(list, append(tuple{k}, typedTerm(v[k])...))
		}
		return list
	case object:
		return asTerm(map[string]any(v))
	case map[string]any:
		list := []any{}
		for _, k := range slices.Sorted(maps.Keys(v)) {
			list = append(list, tuple{atom(k), asTerm(v[k])})
		}
		return list
	}
	text, err := json.Marshal(v) // a type of this package, which is the same to JSON
	if err != nil {
		return fmt.Sprint(v)
	}
	var plain any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&plain) != nil {
		return fmt.Sprint(v)
	}
	return asTerm(plain)
}

// typedTerm is a value in a table of AMQP: its type and the value.
func typedTerm(v any) tuple {
	kind, value := typeOf(v)
	switch v := v.(type) {
	case map[string]any:
		value = table(v)
	case []any:
		items := make([]any, len(v))
		for i, item := range v {
			items[i] = typedTerm(item)
		}
		value = items
	}
	return tuple{atom(kind), asTerm(value)}
}

func asTerms(list []any) []any {
	terms := make([]any, len(list))
	for i, item := range list {
		terms[i] = asTerm(item)
	}
	return terms
}

// asTerms are the rows, each a list of names and values.
func (r *rows) asTerms() []any {
	list := []any{}
	for _, row := range r.list {
		pairs := make([]any, len(row))
		for i, v := range row {
			pairs[i] = tuple{atom(r.columns[i]), asTerm(v)}
		}
		list = append(list, pairs)
	}
	return list
}

// printErlang prints all rows as one term.
func printErlang(c *call, r rows) {
	fmt.Fprintln(c.Out, erlang(r.asTerms()))
}

// printString prints each row as Elixir writes it.
func printString(c *call, r rows) {
	for _, row := range r.asTerms() {
		fmt.Fprintln(c.Out, elixir(row))
	}
}

// lineWidth is how long a line of a term may be.
const lineWidth = 79

// erlang writes a term as Erlang does for people: on several lines where one is too short.
func erlang(term any) string {
	var b strings.Builder
	writeErlang(&b, term, 0, 0)
	return b.String()
}

// writeErlang writes a term from a column on. Behind it come so many brackets.
func writeErlang(b *strings.Builder, term any, column, behind int) {
	flat := flatErlang(term)
	if column+utf8.RuneCountInString(flat)+behind < lineWidth {
		b.WriteString(flat)
		return
	}
	switch t := term.(type) {
	case []any:
		b.WriteByte('[')
		writeItems(b, t, column+1, column+1, behind)
		b.WriteByte(']')
	case tuple:
		b.WriteByte('{')
		at := column + 1
		if name, named := t[0].(atom); named && len(t) > 1 { // the others stand behind the name
			text := flatErlang(name) + ","
			b.WriteString(text)
			t, at = t[1:], at+utf8.RuneCountInString(text)
		}
		writeItems(b, t, at, at, behind)
		b.WriteByte('}')
	default:
		b.WriteString(flat)
	}
}

// writeItems writes what is in a list or tuple. Simple things share a line; a list or a tuple has
// lines of its own.
func writeItems(b *strings.Builder, items []any, margin, column, behind int) {
	fresh := true // nothing stands on the line
	for i, item := range items {
		after := 1 // a comma
		if i == len(items)-1 {
			after = behind + 1
		}
		flat := flatErlang(item)
		compound := isCompound(item)
		if !fresh && (compound || column+utf8.RuneCountInString(flat)+after >= lineWidth+1) {
			b.WriteString("\n" + strings.Repeat(" ", margin))
			column = margin
		}
		writeErlang(b, item, column, after-1)
		column += utf8.RuneCountInString(flat) + 1
		if compound {
			column = lineWidth + 1 // what follows begins a line
		}
		if i < len(items)-1 {
			b.WriteByte(',')
		}
		fresh = false
	}
}

func isCompound(term any) bool {
	switch term.(type) {
	case []any, tuple:
		return true
	}
	return false
}

// bareAtom is a name that needs no quotes.
var bareAtom = regexp.MustCompile(`^[a-z][\w@]*$`)

// flatErlang writes a term on one line.
func flatErlang(term any) string {
	switch t := term.(type) {
	case atom:
		if bareAtom.MatchString(string(t)) {
			return string(t)
		}
		return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(string(t)) + "'"
	case string:
		return "<<" + octetsOf(t) + ">>"
	case tuple:
		return "{" + joinedTerms(t, ",", flatErlang) + "}"
	case []any:
		return "[" + joinedTerms(t, ",", flatErlang) + "]"
	}
	return fmt.Sprint(term)
}

func joinedTerms(items []any, separator string, write func(any) string) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = write(item)
	}
	return strings.Join(parts, separator)
}

// escapes are the bytes that Erlang and Elixir write with a backslash.
var escapes = map[byte]string{
	'"': `\"`, '\\': `\\`, '\n': `\n`, '\r': `\r`, '\t': `\t`, '\v': `\v`, '\b': `\b`, '\f': `\f`, 0x1b: `\e`,
}

// octetsOf is a text inside << and >>: in quotes, a byte as the letter of Latin-1 that it is, or as
// numbers where one is no letter.
func octetsOf(text string) string {
	if text == "" {
		return ""
	}
	var quoted strings.Builder
	numbers := make([]string, len(text))
	letters := true
	for i := range len(text) {
		octet := text[i]
		numbers[i] = strconv.Itoa(int(octet))
		switch escaped, is := escapes[octet]; {
		case is:
			quoted.WriteString(escaped)
		case octet < ' ' || octet >= 0x7f && octet < 0xa0:
			letters = false
		default:
			quoted.WriteRune(rune(octet))
		}
	}
	if !letters {
		return strings.Join(numbers, ",")
	}
	return `"` + quoted.String() + `"`
}

// elixir writes a term as Elixir does.
func elixir(term any) string {
	switch t := term.(type) {
	case atom:
		if t == "true" || t == "false" {
			return string(t)
		}
		return ":" + elixirName(t)
	case process:
		return "#PID" + string(t)
	case string:
		return quoted(t)
	case tuple:
		return "{" + joinedTerms(t, ", ", elixir) + "}"
	case []any:
		if len(t) > 0 && !slices.ContainsFunc(t, func(item any) bool { return !isPair(item) }) {
			return "[" + joinedTerms(t, ", ", func(item any) string {
				return elixirName(item.(tuple)[0].(atom)) + ": " + elixir(item.(tuple)[1])
			}) + "]"
		}
		return "[" + joinedTerms(t, ", ", elixir) + "]"
	}
	return fmt.Sprint(term)
}

// isPair tells whether a term is a name and its value.
func isPair(term any) bool {
	pair, is := term.(tuple)
	if !is || len(pair) != 2 {
		return false
	}
	_, named := pair[0].(atom)
	return named
}

// elixirName is a name without its colon.
func elixirName(name atom) string {
	if regexp.MustCompile(`^[a-zA-Z_][\w@]*$`).MatchString(string(name)) {
		return string(name)
	}
	return quoted(string(name))
}

// quoted is a text in quotes.
func quoted(text string) string {
	var b strings.Builder
	for _, r := range text {
		if escaped, is := escapes[byte(r)]; is && r < utf8.RuneSelf {
			b.WriteString(escaped)
			continue
		}
		b.WriteRune(r)
	}
	return `"` + b.String() + `"`
}
