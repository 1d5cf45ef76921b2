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

var update = flag.Bool("update", false, "write the tables in docs/reference")

// Each generated table is between two marker lines that carry its name. The rest of the page is
// written by hand.
const (
	tableBegins = "<!-- %s: written by `make docs` -->\n"
	tableEnds   = "<!-- %s end -->\n"
)

// settingsTable returns a table of settings for each group of --help.
func settingsTable() string {
	rows := make([]string, len(Groups))
	for _, s := range settings {
		kind, def := strings.ReplaceAll(s.kind, "|", ", "), "`"+s.def+"`"
		if s.unit != "" {
			kind += " (" + s.unit + ")"
		}
		if s.def == "" {
			def = "empty"
		}
		i, _ := GroupOf(s.key)
		rows[i] += fmt.Sprintf("| `%s` | %s | %s | %s | %s | %s |\n", s.key, kind, def, s.changes, strings.ReplaceAll(s.doc, "<", "\\<"), rabbitKeysCell(s.rabbit.keys))
	}
	var b strings.Builder
	for i, g := range Groups {
		fmt.Fprintf(&b, "\n## %s\n\n| key | value | default | a change applies | description | RabbitMQ keys |\n| --- | --- | --- | --- | --- | --- |\n%s", g.Title, rows[i])
	}
	return b.String()
}

// rabbitKeysCell formats the RabbitMQ keys of a setting.
func rabbitKeysCell(keys string) string {
	switch keys {
	case "":
		return ""
	case rabbitconf.PeerKeys:
		return "[peer discovery](rabbitmq-configuration.md#clusters)"
	case distributionKeys:
		return "[`-proto_dist`](rabbitmq-configuration.md#tls-between-nodes)"
	}
	return "`" + strings.Join(strings.Fields(keys), "`, `") + "`"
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
	docsPage := "../../docs/reference/" + name + ".md"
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
		t.Fatalf("the table of %s in %s is not what the code says; run make docs", name, docsPage)
	}
	if err := os.WriteFile(docsPage, []byte(fresh), 0o644); err != nil {
		t.Fatal(err)
	}
}
