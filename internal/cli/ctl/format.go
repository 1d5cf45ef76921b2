package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"amqpd/internal/plumbing/terminal"
)

// rows is the output of a list command.
type rows struct {
	columns      []string
	list         [][]any // strings, numbers, booleans, lists or tables; nil for no value
	blankIfEmpty bool    // print an empty line for no rows, as RabbitMQ does when it does not stream
}

// table is an AMQP table, such as a queue's arguments.
type table map[string]any

// formatters maps the values of --formatter to their functions. "" is the default.
var formatters = map[string]func(*call, rows){
	"": printTable, "table": printTable, "json": printJSON, "csv": printCSV, "pretty_table": printPretty,
	"erlang": printErlang, "string": printString,
}

// print prints the output of a list command.
func (c *call) print(r rows) error {
	f, ok := formatters[c.formatter]
	if !ok {
		return fail(exitUsage, "there is no formatter %q for a list; take json, csv, table, pretty_table, erlang or string", c.formatter)
	}
	f(c, r)
	return nil
}

// printAs is like print, for a command with a different default formatter.
func (c *call) printAs(usual string, r rows) error {
	if c.formatter == "" {
		formatters[usual](c, r)
		return nil
	}
	return c.print(r)
}

// printTable separates columns with tabs. An empty table has no header.
func printTable(c *call, r rows) {
	if len(r.list) > 0 && !c.silent && !c.noHeaders {
		fmt.Fprintln(c.Out, strings.Join(r.columns, "\t"))
	}
	for _, row := range r.list {
		fmt.Fprintln(c.Out, strings.Join(printableTexts(row), "\t"))
	}
	if len(r.list) == 0 && r.blankIfEmpty {
		fmt.Fprintln(c.Out)
	}
}

// texts formats the values of a row for display.
func texts(row []any) []string {
	cells := make([]string, len(row))
	for i, v := range row {
		cells[i] = text(v)
	}
	return cells
}

// printableTexts is like texts, for cells that must stay on their line and in their column.
func printableTexts(row []any) []string {
	cells := texts(row)
	for i := range cells {
		cells[i] = printable(cells[i])
	}
	return cells
}

// text formats a value for display in Erlang style, but without quotes around top-level strings: [a,
// {k, v}].
func text(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case string:
		return v
	case table, map[string]any:
		return term(v)
	case []any:
		return "[" + strings.Join(texts(v), ", ") + "]"
	case tuple:
		return "{" + joinedTerms(v, ", ", flatErlang) + "}"
	}
	return fmt.Sprint(v)
}

// term formats a value inside a table as Erlang would.
func term(v any) string {
	var parts []string
	switch v := v.(type) {
	case string:
		return `"` + v + `"`
	case table:
		for _, k := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, `{"`+k+`",`+term(v[k])+`}`)
		}
	case map[string]any:
		return term(table(v))
	case []any:
		for _, item := range v {
			parts = append(parts, term(item))
		}
	case nil:
		return "undefined"
	default:
		return fmt.Sprint(v)
	}
	return "[" + strings.Join(parts, ",") + "]"
}

// printJSON prints an array with one object per line.
func printJSON(c *call, r rows) {
	fmt.Fprintln(c.Out, "[")
	for i, row := range r.list {
		var b bytes.Buffer
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteByte('{')
		for j, name := range r.columns {
			if j > 0 {
				b.WriteByte(',')
			}
			writeJSON(&b, name)
			b.WriteByte(':')
			writeJSON(&b, plain(row[j]))
		}
		b.WriteByte('}')
		fmt.Fprintln(c.Out, b.String())
	}
	fmt.Fprintln(c.Out, "]")
}

// writeJSON writes a value without HTML escaping.
func writeJSON(b *bytes.Buffer, v any) {
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	if e.Encode(v) == nil {
		b.Truncate(b.Len() - 1)
	}
}

// plain prepares a value for JSON: nil becomes "", and a table becomes a list of name, type and value.
func plain(v any) any {
	switch v := v.(type) {
	case nil:
		return ""
	case table:
		return typed(v)
	}
	return v
}

// typed converts a table to a list of name, type and value.
func typed(t map[string]any) []any {
	list := []any{}
	for _, k := range slices.Sorted(maps.Keys(t)) {
		kind, value := typeOf(t[k])
		list = append(list, []any{k, kind, value})
	}
	return list
}

// typeOf returns the AMQP type of a JSON value, by its name in the Erlang client.
func typeOf(v any) (kind string, value any) {
	switch v := v.(type) {
	case string:
		return "longstr", v
	case bool:
		return "bool", v
	case nil:
		return "void", "undefined"
	case map[string]any:
		return "table", typed(v)
	case []any:
		list := make([]any, len(v))
		for i, item := range v {
			kind, value := typeOf(item)
			list[i] = []any{kind, value}
		}
		return "array", list
	case json.Number:
		if strings.ContainsAny(v.String(), ".eE") {
			return "double", v
		}
	}
	return "long", v
}

// printCSV quotes every value. A pipe gets the exact texts, because a program reads them.
func printCSV(c *call, r rows) {
	if len(r.list) > 0 {
		printQuoted(c.Out, r.columns)
	}
	cells := texts
	switch {
	case isTerminal(c.Out):
		cells = printableTexts
	case isRegularFile(c.Out):
		cells = spreadsheetTexts
	}
	for _, row := range r.list {
		printQuoted(c.Out, cells(row))
	}
}

func printQuoted(w io.Writer, cells []string) {
	quoted := make([]string, len(cells))
	for i, cell := range cells {
		quoted[i] = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
	}
	fmt.Fprintln(w, strings.Join(quoted, ","))
}

// Terminal escape sequences. Between lines and letters, letters draw box characters.
const (
	lines   = "\x1b(0"
	letters = "\x1b(B"
	bold    = terminal.Bold
	noBold  = terminal.NoBold
)

// asciiBorders replaces the letters that draw box characters.
var asciiBorders = strings.NewReplacer("q", "-", "x", "|", "l", "+", "w", "+", "k", "+", "t", "+", "n", "+", "u", "+", "m", "+", "v", "+", "j", "+")

// drawsOn reports whether escape sequences may be written to w. RabbitMQ's tools write them into a pipe too, so the imitation
// under their names does the same. Under the name amqpd, only a terminal gets them.
func (c *call) drawsOn(w io.Writer) bool { return isTerminal(w) || !strings.HasPrefix(c.tool, "amqpd") }

// styled returns a text for w, without its bold type if w must get no escape sequences.
func (c *call) styled(w io.Writer, text string) string {
	if c.drawsOn(w) {
		return text
	}
	return strings.NewReplacer(bold, "", noBold, "").Replace(text)
}

// printPretty prints a table with borders.
func printPretty(c *call, r rows) {
	if len(r.list) == 0 {
		return
	}
	widths := make([]int, len(r.columns))
	cells := [][]string{r.columns}
	for _, row := range r.list {
		cells = append(cells, printableTexts(row))
	}
	for _, row := range cells {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	out := terminal.Unguarded(c.Out)
	draw := func(border string) string { return lines + border + letters }
	if !c.drawsOn(c.Out) {
		draw = asciiBorders.Replace
	}
	rule := func(left, middle, right string) {
		parts := make([]string, len(widths))
		for i, w := range widths {
			parts[i] = strings.Repeat("q", w+2)
		}
		fmt.Fprintln(out, draw(left+strings.Join(parts, middle)+right))
	}
	rule("l", "w", "k")
	for i, row := range cells {
		if i > 0 {
			rule("t", "n", "u")
		}
		fmt.Fprint(out, draw("x"))
		for j, cell := range row {
			pad := strings.Repeat(" ", widths[j]-utf8.RuneCountInString(cell))
			if i == 0 {
				cell = c.styled(c.Out, bold+cell+noBold)
			}
			fmt.Fprint(out, " "+cell+pad+" "+draw("x"))
		}
		fmt.Fprintln(out)
	}
	rule("m", "v", "j")
}
