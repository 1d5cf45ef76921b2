package ctl

import (
	"io"
	"os"
	"regexp"
)

// Clients choose names, and a spreadsheet runs a cell that starts like a formula, even in quotes.
var (
	formulaStart   = regexp.MustCompile(`^([\t\r\n]| *[=+\-@])`)
	negativeNumber = regexp.MustCompile(`^-\d+(\.\d+)?([eE][+-]?\d+)?$`)
)

// spreadsheetTexts is like texts, with an apostrophe before each cell that would be a formula.
func spreadsheetTexts(row []any) []string {
	cells := texts(row)
	for i, cell := range cells {
		if formulaStart.MatchString(cell) && !negativeNumber.MatchString(cell) {
			cells[i] = "'" + cell
		}
	}
	return cells
}

func isRegularFile(w io.Writer) bool {
	f, is := w.(*os.File)
	if !is {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
