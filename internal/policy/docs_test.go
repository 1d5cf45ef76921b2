package policy

import (
	goflag "flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/rabbitmq/generation"
)

var update = goflag.Bool("update", false, "write the table of docs/reference/arguments.md")

// The table is between two marker lines. The rest of the page is written by hand.
const (
	docsPage    = "../../docs/reference/arguments.md"
	tableBegins = "<!-- arguments: written by `make docs` -->\n"
	tableEnds   = "<!-- arguments end -->\n"
)

var ruleWords = map[Rule]string{Minimum: "smaller", Maximum: "larger", ArgumentWins: "argument", PolicyWins: "policy"}

// docsCells returns what a row applies to, and which value wins if an argument and a policy both set it.
func docsCells(r *Row) (applies, wins string) {
	if r.On == OnExchange {
		return "exchanges", ruleWords[ArgumentWins]
	}
	var names, rules, rulesByKind []string
	for k := range Kind(kinds) {
		use := r.use(k)
		if use.Position > 0 || use.Policy > Ignored {
			names = append(names, k.String())
		}
		if use.Position > 0 && use.Policy > Ignored && r.Key != "" {
			rules = append(rules, ruleWords[use.Policy])
			rulesByKind = append(rulesByKind, k.String()+": "+ruleWords[use.Policy])
		}
	}
	applies = strings.Join(names, ", ")
	if r.On == OnConsumer {
		applies = "consumers: " + applies
	}
	if len(slices.Compact(rules)) == 1 {
		return applies, rules[0]
	}
	return applies, strings.Join(rulesByKind, "; ")
}

// argumentsTable returns Table in Markdown, sorted by name.
func argumentsTable() string {
	code := func(name, mark string, marked bool) string {
		switch {
		case name == "":
			return ""
		case marked:
			return "`" + name + "` " + mark
		}
		return "`" + name + "`"
	}
	name := func(r Row) string { return strings.TrimPrefix(r.Argument, "x-") + " " + r.Key }
	rows := slices.SortedFunc(slices.Values(Table), func(a, b Row) int {
		return strings.Compare(strings.TrimSpace(name(a)), strings.TrimSpace(name(b)))
	})
	var b strings.Builder
	b.WriteString("| argument | policy key | applies to | if both are set | meaning |\n| --- | --- | --- | --- | --- |\n")
	for _, r := range rows {
		applies, wins := docsCells(&r)
		if r.laterRule != Refused {
			wins += "; from generation " + generation.Of(r.laterWith.Since()).Name + ": " + ruleWords[r.laterRule]
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", code(r.Argument, "¹", r.Running), code(r.Key, "²", r.Operator != Refused), applies, wins, r.Doc)
	}
	return b.String()
}

func TestDocs_ArgumentsAreFresh(t *testing.T) {
	page, err := os.ReadFile(docsPage)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), tableBegins)
	table, after, found := strings.Cut(rest, tableEnds)
	switch fresh := argumentsTable(); {
	case !found:
		t.Fatalf("%s lacks the lines\n%sand\n%s", docsPage, tableBegins, tableEnds)
	case *update:
		if err := os.WriteFile(docsPage, []byte(before+tableBegins+fresh+tableEnds+after), 0o644); err != nil {
			t.Fatal(err)
		}
	case table != fresh:
		t.Fatalf("the table in %s is not what the code says; run make docs", docsPage)
	}
}
