package ctl

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// packageSource holds the package's declarations by name, and the rows of its commands under "command NAME".
type packageSource map[string][]ast.Node

func readPackageSource(t *testing.T) packageSource {
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	s := packageSource{}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			name := declaredName(n)
			s[name] = append(s[name], n)
		}
	}
	delete(s, "groups") // it leads to every command
	return s
}

func declaredName(n ast.Node) string {
	switch n := n.(type) {
	case *ast.FuncDecl:
		return n.Name.Name
	case *ast.ValueSpec:
		return n.Names[0].Name
	case *ast.CompositeLit:
		for _, element := range n.Elts {
			field, ok := element.(*ast.KeyValueExpr)
			if ok && types.ExprString(field.Key) == "use" {
				return "command " + strings.Fields(strings.Trim(types.ExprString(field.Value), "\"`"))[0]
			}
		}
	}
	return ""
}

// mentions reports whether a declaration, or one that it uses, has the option's name as a string.
func (s packageSource) mentions(name, option string, seen map[string]bool) bool {
	if seen[name] {
		return false
	}
	seen[name] = true
	for _, declaration := range s[name] {
		for n := range ast.Preorder(declaration) {
			literal, isLiteral := n.(*ast.BasicLit)
			used, isName := n.(*ast.Ident)
			if isLiteral && literal.Value == `"`+option+`"` || isName && s.mentions(used.Name, option, seen) {
				return true
			}
		}
	}
	return false
}

// Each option in testdata is parsed as in RabbitMQ. Its command's code reads it, or absentOptions says why not.
// test/compat/cli runs the columns against a node.
func TestRecordedOptions(t *testing.T) {
	source := readPackageSource(t)
	for _, release := range []string{"3.10.8", "4.2.5"} {
		recorded, err := os.ReadFile("testdata/rabbitmq-" + release + ".tsv")
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(recorded)) {
			fields := strings.Split(line, "\t")
			name := strings.Replace(fields[0], "*", "status", 1) // it stands for any command
			if absent[name] != "" {
				continue
			}
			for scope := range strings.FieldsSeq(fields[1]) {
				tool := strings.Replace("rabbitmq-"+scope, "-ctl", "ctl", 1)
				if bits[tool] != 0 && find(tool, name) == nil {
					t.Errorf("%s lacks %s", tool, name)
				}
			}
			for option := range strings.FieldsSeq(fields[2]) {
				checkRecordedOption(t, source, name, option)
			}
		}
	}
}

func checkRecordedOption(t *testing.T, source packageSource, command, option string) {
	parts := strings.Split(option, ":")
	name, kind, letter := parts[0], parts[1], parts[2]
	spellings := []string{"--" + name}
	if len(letter) == 1 {
		spellings = append(spellings, "-"+letter)
	}
	for _, spelling := range spellings {
		c := &call{tool: "amqpd ctl", given: []string{command, spelling}}
		if kind != "boolean" {
			c.given = append(c.given, "1")
		}
		err := c.parse()
		if err != nil || len(c.args) > 0 || !c.own.Changed(name) {
			t.Errorf("%q is not understood: %v", c.given, err)
			return
		}
		explained := slices.ContainsFunc(c.command.absentOptions(), func(o absentOption) bool { return strings.Contains(o.use, "--"+name) })
		general := new(options).flags().Lookup(name) != nil
		if !explained && !general && !source.mentions("command "+command, name, map[string]bool{}) {
			t.Errorf("%q is ignored without a reason", c.given)
		}
	}
}
