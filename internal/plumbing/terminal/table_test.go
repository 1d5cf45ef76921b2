package terminal

import (
	"strings"
	"testing"
)

func TestTable_AlignsWideAndEscapedCells(t *testing.T) {
	table := NewTable("NAME", ">READY", "STATE")
	table.Add("注文", Number(1234567), "")
	table.Add("a\n\x1b[1m", Size(999_999), "down")
	var out strings.Builder
	table.Print(&out)
	want := `NAME              READY  STATE
注文          1,234,567
a\n\u001b[1m     1.0 MB  down
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
