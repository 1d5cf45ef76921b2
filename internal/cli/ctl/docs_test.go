package ctl

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the tables of docs/reference/commands.md")

const docsPage = "../../../docs/reference/commands.md"

// commandsTable returns the docs' table of commands. It has only their names, because the help
// command prints their arguments and descriptions.
func commandsTable() string {
	var b strings.Builder
	b.WriteString("| subject | commands |\n| --- | --- |\n")
	for _, g := range groups {
		var names []string
		for i := range g.commands {
			names = append(names, g.commands[i].name())
		}
		fmt.Fprintf(&b, "| %s | %s |\n", g.title, codeList(names))
	}
	return b.String()
}

// absentList returns the docs' list of unsupported commands.
func absentList() string {
	return codeList(slices.Sorted(maps.Keys(absent))) + "\n"
}

// codeList formats names as code, with commas between them.
func codeList(names []string) string {
	return "`" + strings.Join(names, "`, `") + "`"
}

// optionsTable returns the docs' table of options that amqpd cannot follow.
func optionsTable() string {
	var b strings.Builder
	b.WriteString("| option | result | why |\n| --- | --- | --- |\n")
	for _, o := range absentOptions {
		use := strings.TrimSpace(o.command + " " + o.use)
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", strings.ReplaceAll(use, "|", `\|`), o.effect, o.why)
	}
	return b.String()
}

// The page's generated tables, each between two marker lines, match the code.
func TestDocs_AreFresh(t *testing.T) {
	page, err := os.ReadFile(docsPage)
	if err != nil {
		t.Fatal(err)
	}
	fresh := string(page)
	for name, table := range map[string]string{"commands": commandsTable(), "absent": absentList(), "options": optionsTable()} {
		begins := "<!-- " + name + ": written by `go test ./internal/cli/ctl -run Docs -update` -->\n"
		ends := "<!-- " + name + " end -->\n"
		before, rest, found := strings.Cut(fresh, begins)
		_, after, ended := strings.Cut(rest, ends)
		if !found || !ended {
			t.Fatalf("%s lacks the lines around the table %s", docsPage, name)
		}
		fresh = before + begins + table + ends + after
	}
	if fresh == string(page) {
		return
	}
	if !*update {
		t.Fatalf("%s is not what the code says; run go test ./internal/cli/ctl -run Docs -update", docsPage)
	}
	if err := os.WriteFile(docsPage, []byte(fresh), 0o644); err != nil {
		t.Fatal(err)
	}
}
