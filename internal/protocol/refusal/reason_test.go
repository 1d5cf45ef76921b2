package refusal

import (
	"os"
	"regexp"
	"testing"
)

func TestReasonsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/refusals.md")
	if err != nil {
		t.Fatal(err)
	}
	for reason, traits := range reasons {
		returns := map[bool]string{true: "yes", false: "no"}[traits.Temporary]
		row := traits.Meaning + " | " + string(traits.Ends) + " | " + returns
		if !regexp.MustCompile("`" + string(reason) + "`.*" + regexp.QuoteMeta(row)).Match(page) {
			t.Errorf("the page lacks %s: %s", reason, row)
		}
	}
}
