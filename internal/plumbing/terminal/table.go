package terminal

import (
	"io"
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// Table aligns cells in columns. The zero value is a table without a header.
type Table struct {
	right     []bool // by column: aligned to the right
	hasHeader bool
	rows      [][]string
}

// NewTable returns a table with a header. A heading that begins with ">" makes its column align to the right.
func NewTable(headings ...string) *Table {
	t := &Table{hasHeader: true, right: make([]bool, len(headings))}
	header := make([]string, len(headings))
	for i, heading := range headings {
		header[i], t.right[i] = strings.CutPrefix(heading, ">")
	}
	t.Add(header...)
	return t
}

// Add appends a row. Control characters are escaped, so that a cell stays on its line and in its column.
func (t *Table) Add(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = Printable(cell)
	}
	t.rows = append(t.rows, row)
}

// Print writes the table. On a terminal the header is bold.
func (t *Table) Print(to io.Writer) {
	var widths []int
	for _, row := range t.rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], columns(cell))
		}
	}
	var text strings.Builder
	for i, row := range t.rows {
		line := t.line(row, widths)
		if i == 0 && t.hasHeader && Is(to) {
			line = Bold + line + NoBold
		}
		text.WriteString(line + "\n")
	}
	_, _ = io.WriteString(to, text.String()) // as with fmt.Fprint, the writer reports its own failure
}

func (t *Table) line(row []string, widths []int) string {
	cells := make([]string, len(row))
	for i, cell := range row {
		padding := strings.Repeat(" ", widths[i]-columns(cell))
		if i < len(t.right) && t.right[i] {
			cells[i] = padding + cell
		} else {
			cells[i] = cell + padding
		}
	}
	return strings.TrimRight(strings.Join(cells, "  "), " ")
}

// columns returns how many columns of a terminal a text takes.
func columns(text string) int {
	n := 0
	for _, r := range text {
		switch kind := width.LookupRune(r).Kind(); {
		case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
			n += 2
		case !unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf): // accents and joiners take no room
			n++
		}
	}
	return n
}
