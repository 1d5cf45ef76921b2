package overlay

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The edits and mutants quote the product's source. Those of Go's own are left to the simulator, which supports fewer
// Go releases than the product does.
func TestEditsAndMutantsApply(t *testing.T) {
	o := &Overlay{module: "../../..", files: map[string][]byte{}}
	for _, e := range edits {
		if !strings.HasPrefix(e.files, "amqpd/") {
			continue
		}
		err := o.apply(e)
		if err != nil {
			t.Error(err)
		}
	}
	names, err := o.AddMutants()
	if err != nil || len(names) == 0 {
		t.Errorf("of %d mutants, these do not apply:\n%v", len(names), err)
	}
}

// Each row of the table of removals ends with its mutants, and each of those names a test.
func TestEachRemovalHasAMutant(t *testing.T) {
	o, list, err := ForFinders("../../..")
	if err != nil {
		t.Fatal(err)
	}
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var named, defined []string
	rows := regexp.MustCompile(`(?m)^\| ([^*].*) \|(.*)\|$`).FindAllStringSubmatch(read(o.path("amqpd/docs/internals/removals.md")), -1)
	for _, row := range rows[2:] {
		for name := range strings.SplitSeq(row[2], ",") {
			named = append(named, "removes-"+strings.Trim(name, " `"))
		}
	}
	for _, m := range list {
		defined = append(defined, m.Name)
		files, _ := filepath.Glob(o.path("amqpd/" + m.Package + "/*_test.go"))
		if !slices.ContainsFunc(files, func(path string) bool { return strings.Contains(read(path), "func "+m.Test+"(") }) {
			t.Errorf("%s: %q has no test %q", m.Name, m.Package, m.Test)
		}
	}
	if !slices.Equal(named, defined) {
		t.Errorf("the table names\n%v\nand the mutants are\n%v", named, defined)
	}
}
