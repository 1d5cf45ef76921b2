package config

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"amqpd/internal/config/rabbitconf"
	"amqpd/policy"
)

var update = flag.Bool("update", false, "write the tables of docs/configuration.md")

// Each generated table is between two marker lines that carry its name. The rest of the page is
// written by hand.
const (
	docsPage    = "../../docs/configuration.md"
	tableBegins = "<!-- %s: written by `go test ./internal/config -run Docs -update` -->\n"
	tableEnds   = "<!-- %s end -->\n"
)

// settingsTable returns the docs' table of settings.
func settingsTable() string {
	var b strings.Builder
	b.WriteString("| key and flag | value | default | a change applies | description | RabbitMQ keys |\n| --- | --- | --- | --- | --- | --- |\n")
	for _, s := range settings {
		kind, def := strings.ReplaceAll(s.kind, "|", ", "), "`"+s.def+"`"
		if s.unit != "" {
			kind += " (" + s.unit + ")"
		}
		if s.def == "" {
			def = "empty"
		}
		theirs := ""
		for i, key := range strings.Fields(s.rabbit.keys) {
			theirs += strings.Repeat(", ", min(i, 1)) + "`" + key + "`"
		}
		switch s.rabbit.keys {
		case rabbitconf.PeerKeys:
			theirs = "[see Clusters](#clusters)"
		case distributionKeys:
			theirs = "[`-proto_dist` and its options](#tls-between-nodes)"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n", s.key, kind, def, s.changes, strings.ReplaceAll(s.doc, "<", "\\<"), theirs)
	}
	return b.String()
}

// boundsTable returns the docs' table of fixed limits.
func boundsTable() string {
	var b strings.Builder
	b.WriteString("| what | limit | when exceeded |\n| --- | --- | --- |\n")
	for _, l := range policy.Bounds {
		fmt.Fprintf(&b, "| %s | %d %s | %s |\n", l.Of, l.Most, l.Unit, l.Past)
	}
	return b.String()
}

func TestDocs_SettingsAreFresh(t *testing.T) { freshTable(t, "settings", settingsTable()) }
func TestDocs_LimitsAreFresh(t *testing.T)   { freshTable(t, "limits", boundsTable()) }

// freshTable checks that a table on the page matches the code, or rewrites it with -update.
func freshTable(t *testing.T, name, table string) {
	t.Helper()
	begins, ends := fmt.Sprintf(tableBegins, name), fmt.Sprintf(tableEnds, name)
	page, err := os.ReadFile(docsPage)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(page), begins)
	_, after, ended := strings.Cut(rest, ends)
	if !found || !ended {
		t.Fatalf("%s lacks the lines\n%sand\n%s", docsPage, begins, ends)
	}
	fresh := before + begins + table + ends + after
	if fresh == string(page) {
		return
	}
	if !*update {
		t.Fatalf("the table of %s in %s is not what the code says; run go test ./internal/config -run Docs -update", name, docsPage)
	}
	if err := os.WriteFile(docsPage, []byte(fresh), 0o644); err != nil {
		t.Fatal(err)
	}
}
