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
	"amqpd/internal/policy"
)

var update = flag.Bool("update", false, "write the tables in docs/reference")

// Each generated table is between two marker lines that carry its name. The rest of the page is
// written by hand.
const (
	tableBegins = "<!-- %s: written by `make docs` -->\n"
	tableEnds   = "<!-- %s end -->\n"
)

// repeatedKeys are keys that exist under several prefixes with the same meaning. The page gives one row to all
// such keys of a prefix, which is the pattern's first group. The first pattern that matches a key applies.
var repeatedKeys = []struct {
	pattern *regexp.Regexp
	doc     string
}{
	{
		regexp.MustCompile(`^(web-mqtt|web-stomp)-(proxy-protocol|path|max-connections|origins|hsts|tls-(cert|ca|` + plainTLSKeys + `))$`),
		"like the [keys that begin with web-amqp-](#amqp-10), for %s-listen and %[1]s-tls-listen",
	},
	{
		regexp.MustCompile(`^(http|metrics|definitions|web-amqp)-tls-(` + plainTLSKeys + `)$`),
		"like the [keys without the prefix](#tls), for %s-tls-cert and %[1]s-tls-ca; a change applies as for those two",
	},
}

// plainTLSKeys are the TLS keys that mean the same for every listener, unlike those for the certificate and the CA.
const plainTLSKeys = "key|key-password|issuers|depth|versions|ciphers|crl-check|crl"

// sharedDoc returns the description of the row that a key shares with others, or "" if the key has a row of its own.
func sharedDoc(key string) string {
	for _, r := range repeatedKeys {
		if m := r.pattern.FindStringSubmatch(key); m != nil {
			return fmt.Sprintf(r.doc, m[1])
		}
	}
	return ""
}

// settingsTable returns a table of settings for each group of --help.
func settingsTable() string {
	rows := make([]string, len(Groups))
	written := map[string]bool{}
	for _, s := range settings {
		i, _ := GroupOf(s.key)
		if doc := sharedDoc(s.key); doc != "" {
			if !written[doc] {
				rows[i] += sharedRow(doc)
			}
			written[doc] = true
			continue
		}
		rabbitKeys := s.rabbit.keys
		if s.kind == "JSON" {
			rabbitKeys = abbreviate(strings.Fields(rabbitKeys))
		}
		doc := strings.ReplaceAll(s.doc, "<", "\\<") + changeMark(s.changes)
		rows[i] += fmt.Sprintf("| `%s` | %s | %s | %s |\n", s.key, defaultCell(s.def, s.kind, s.unit), doc, rabbitKeysCell(rabbitKeys))
	}
	var b strings.Builder
	for i, g := range Groups {
		fmt.Fprintf(&b, "\n## %s\n\n| key | default (value) | description | RabbitMQ keys |\n| --- | --- | --- | --- |\n%s", g.Title, rows[i])
	}
	return b.String()
}

// sharedRow returns the row of all keys that share a description.
func sharedRow(doc string) string {
	var keys, rabbitKeys []string
	for _, s := range settings {
		if sharedDoc(s.key) == doc {
			keys = append(keys, s.key)
			rabbitKeys = append(rabbitKeys, strings.Fields(s.rabbit.keys)...)
		}
	}
	slices.Sort(rabbitKeys)
	rabbitKeys = slices.Compact(rabbitKeys)
	return fmt.Sprintf("| `%s` | | %s | %s |\n", strings.Join(keys, "`, `"), doc, rabbitKeysCell(abbreviate(rabbitKeys)))
}

// defaultCell formats the default of a setting. It adds the kind of value, unless the default shows that.
func defaultCell(def, kind, unit string) string {
	evident := slices.Contains([]string{"switch", "number", "duration", "name", "text", "word", "path"}, kind)
	kind = strings.ReplaceAll(kind, "|", ", ")
	switch {
	case def == "":
		return "empty (" + kind + ")"
	case unit == "" && evident:
		return "`" + def + "`"
	case unit == "":
		return "`" + def + "` (" + kind + ")"
	case evident:
		return "`" + def + "` (" + unit + ")"
	}
	return "`" + def + "` (" + kind + ", " + unit + ")"
}

// abbreviate joins RabbitMQ keys with spaces. Where several neighbours begin with the same word, it writes
// only their common beginning and a star.
func abbreviate(keys []string) string {
	var short []string
	for len(keys) > 0 {
		word, _, _ := strings.Cut(keys[0], ".")
		prefix, n := keys[0], 1
		for ; n < len(keys) && strings.HasPrefix(keys[n], word+"."); n++ {
			for !strings.HasPrefix(keys[n], prefix) {
				prefix = prefix[:len(prefix)-1]
			}
		}
		if n > 1 {
			prefix += "*"
		}
		short, keys = append(short, prefix), keys[n:]
	}
	return strings.Join(short, " ")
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
