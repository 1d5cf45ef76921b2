package config

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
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

// repeatedTLSKey matches the TLS keys that several listeners have under a prefix, and that mean the same
// as without it. The first group is the prefix. The keys for the certificate and the CA differ by listener.
var repeatedTLSKey = regexp.MustCompile(`^(http|metrics|definitions|web-\w+)-tls-(key|key-password|issuers|depth|versions|ciphers|crl-check|crl)$`)

// settingsTable returns a table of settings for each group of --help.
func settingsTable() string {
	rows := make([]string, len(Groups))
	for _, s := range settings {
		i, _ := GroupOf(s.key)
		if m := repeatedTLSKey.FindStringSubmatch(s.key); m != nil {
			if m[2] == "key" {
				rows[i] += repeatedTLSRow(m[1])
			}
			continue
		}
		kind, def := strings.ReplaceAll(s.kind, "|", ", "), "`"+s.def+"`"
		if s.unit != "" {
			kind += " (" + s.unit + ")"
		}
		if s.def == "" {
			def = "empty"
		}
		doc := strings.ReplaceAll(s.doc, "<", "\\<") + changeMark(s.changes)
		rows[i] += fmt.Sprintf("| `%s` | %s | %s | %s | %s |\n", s.key, kind, def, doc, rabbitKeysCell(s.rabbit.keys))
	}
	var b strings.Builder
	for i, g := range Groups {
		fmt.Fprintf(&b, "\n## %s\n\n| key | value | default | description | RabbitMQ keys |\n| --- | --- | --- | --- | --- |\n%s", g.Title, rows[i])
	}
	return b.String()
}

// repeatedTLSRow returns one row for all the repeated TLS keys with a prefix.
func repeatedTLSRow(prefix string) string {
	var keys, rabbitKeys []string
	var mark string
	for _, s := range settings {
		m := repeatedTLSKey.FindStringSubmatch(s.key)
		if m == nil || m[1] != prefix {
			continue
		}
		keys = append(keys, s.key)
		rabbitKeys = append(rabbitKeys, strings.Fields(s.rabbit.keys)...)
		mark = changeMark(s.changes)
	}
	slices.Sort(rabbitKeys)
	return fmt.Sprintf("| `%s` | | | like the [keys without the prefix](#tls), for %s-tls-cert and %[2]s-tls-ca%s | %s |\n",
		strings.Join(keys, "`, `"), prefix, mark, rabbitKeysCell(strings.Join(slices.Compact(rabbitKeys), " ")))
}

// changeMark says when a change of a setting applies. Most settings need a restart, and get no mark.
func changeMark(when change) string {
	if when == atStart {
		return ""
	}
	return " *(" + string(when) + ")*"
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
