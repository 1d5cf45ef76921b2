package test

import (
	"bytes"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Size limits that keep code readable. A function that is a single state machine may be longer if its
// comment contains "State machine:".
const (
	maxFileLines     = 700
	maxTestFileLines = 1000
	maxFuncLines     = 100
	stateMachine     = "State machine:"
)

func TestTidy_FileSizes(t *testing.T) {
	eachSource(t, func(s *source) bool { return !s.generated }, func(s *source) {
		limit := maxFileLines
		if s.test {
			limit = maxTestFileLines
		}
		if s.lines > limit {
			t.Errorf("%s has %d lines; the limit is %d", s.path, s.lines, limit)
		}
	})
}

func TestTidy_FunctionSizes(t *testing.T) {
	eachSource(t, func(s *source) bool { return !s.generated && !s.test }, func(s *source) {
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || strings.Contains(f.Doc.Text(), stateMachine) {
				continue
			}
			if n := s.line(f.End()) - s.line(f.Pos()) + 1; n > maxFuncLines {
				t.Errorf("%s: %s has %d lines; the limit is %d", s.at(f.Pos()), f.Name.Name, n, maxFuncLines)
			}
		}
	})
}

// Every package has exactly one package comment. In a package of several files it is in doc.go or
// main.go.
func TestTidy_PackageComments(t *testing.T) {
	files, documented := map[string]int{}, map[string]string{}
	eachSource(t, nil, func(s *source) {
		if !s.test {
			files[s.dir]++
		}
		if s.file.Doc == nil || s.generated {
			return
		}
		if other := documented[s.dir]; other != "" {
			t.Errorf("%s and %s both have a package comment", other, s.path)
		}
		documented[s.dir] = s.path
	})
	for dir, n := range files {
		switch where := documented[dir]; {
		case where == "":
			t.Errorf("package %s has no package comment", dir)
		case n > 1 && !strings.HasSuffix(where, "/doc.go") && !strings.HasSuffix(where, "/main.go"):
			t.Errorf("the package comment of %s is in %s; it belongs in doc.go", dir, where)
		}
	}
}

func TestTidy_NothingLeftForLater(t *testing.T) {
	// The words are split so that this file does not match.
	leftovers := []string{"TO" + "DO", "FIX" + "ME", "XX" + "X", "HA" + "CK"}
	whole := regexp.MustCompile(`\b(` + strings.Join(leftovers, "|") + `)\b`)
	eachSource(t, nil, func(s *source) {
		if !slices.ContainsFunc(leftovers, func(word string) bool { return bytes.Contains(s.text, []byte(word)) }) {
			return
		}
		for i, line := range strings.Split(string(s.text), "\n") {
			if word := whole.FindString(line); word != "" {
				t.Errorf("%s:%d: %s is left in the code", s.path, i+1, word)
			}
		}
	})
}

// Every skip gives a reason, so that the output shows what was not tested.
func TestTidy_SkipsHaveReasons(t *testing.T) {
	eachSource(t, func(s *source) bool { return s.test }, func(s *source) {
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			selector, ok := call.Fun.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			switch selector.Sel.Name {
			case "SkipNow":
				t.Errorf("%s skips without a reason; use Skip", s.at(call.Pos()))
			case "Skip", "Skipf":
				if len(call.Args) == 0 {
					t.Errorf("%s skips without a reason", s.at(call.Pos()))
				}
			}
			return true
		})
	})
}

// Unit tests do not sleep: a sleep is either too short on a busy machine or too long everywhere else.
// The exceptions are files that use synctest, where sleeping is free, and polling loops.
func TestTidy_UnitTestsDoNotSleep(t *testing.T) {
	unit := func(s *source) bool {
		synthetic := slices.ContainsFunc(s.file.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"testing/synctest"` })
		return s.test && !synthetic && s.dir != "test" && !strings.HasPrefix(s.dir, "test/")
	}
	eachSource(t, unit, func(s *source) {
		ast.Inspect(s.file, func(n ast.Node) bool {
			if _, polls := n.(*ast.ForStmt); polls {
				return false
			}
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			switch pkg, name := s.callee(call); {
			case pkg == "time" && name == "Sleep":
				t.Errorf("%s sleeps; wait for the condition, or use testing/synctest", s.at(call.Pos()))
			}
			return true
		})
	})
}

// A test that draws from the global generator cannot be repeated, and finds rare faults in the gate, where they fail
// unrelated commits. The simulator seeds that generator itself, and test/node must choose different ports in each process.
func TestTidy_RandomTestsHaveSeeds(t *testing.T) {
	seeded := func(s *source) bool { return s.test && !strings.HasPrefix(s.dir, "test/sim") && s.dir != "test/node" }
	global := regexp.MustCompile(`(?m)^[^/\n]*[^.\w]rand\.(N|Int\w*|Uint\w*|Float\d+|Perm|Shuffle)\b`)
	eachSource(t, seeded, func(s *source) {
		if !bytes.Contains(s.text, []byte(`"math/rand`)) {
			return
		}
		for _, line := range global.FindAll(s.text, -1) {
			t.Errorf("%s uses the global generator; take one from package testseed: %s", s.path, bytes.TrimSpace(line))
		}
	})
}

// wellKnown lists methods that need no comment because a standard library interface documents them.
var wellKnown = []string{
	"Error", "Unwrap", "Is", "String", "Len", "Less", "Swap", "Push", "Pop", "MarshalJSON", "UnmarshalJSON", "MarshalText", "UnmarshalText",
}

func TestTidy_ExportedNamesAreDocumented(t *testing.T) {
	eachSource(t, func(s *source) bool { return !s.test }, func(s *source) {
		for _, d := range s.file.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				if d.Doc == nil && d.Name.IsExported() && exportedReceiver(d) && (d.Recv == nil || !slices.Contains(wellKnown, d.Name.Name)) {
					t.Errorf("%s: %s has no comment", s.at(d.Pos()), d.Name.Name)
				}
			case *ast.GenDecl:
				checkSpecs(t, s, d)
			}
		}
	})
}

// exportedReceiver reports whether f is a function or a method of an exported type.
func exportedReceiver(f *ast.FuncDecl) bool {
	if f.Recv == nil {
		return true
	}
	typ := f.Recv.List[0].Type
	for {
		switch e := typ.(type) {
		case *ast.StarExpr:
			typ = e.X
		case *ast.IndexExpr:
			typ = e.X
		case *ast.IndexListExpr:
			typ = e.X
		case *ast.Ident:
			return e.IsExported()
		default:
			return false
		}
	}
}

// checkSpecs checks that each exported type, constant and variable has a doc comment, a line comment,
// or a comment on its group.
func checkSpecs(t *testing.T, s *source, d *ast.GenDecl) {
	t.Helper()
	if d.Tok == token.IMPORT {
		return
	}
	for _, spec := range d.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			if spec.Name.IsExported() && spec.Doc == nil && spec.Comment == nil && d.Doc == nil {
				t.Errorf("%s: type %s has no comment", s.at(spec.Pos()), spec.Name.Name)
			}
		case *ast.ValueSpec:
			if spec.Doc != nil || spec.Comment != nil || d.Doc != nil {
				continue
			}
			for _, name := range spec.Names {
				if name.IsExported() {
					t.Errorf("%s: %s has no comment", s.at(name.Pos()), name.Name)
				}
			}
		}
	}
}

// In package broker, a queue's core is accessed only through the methods of localQueue and batch. They
// take the queue's lock and carry out the effects of each operation.
func TestTidy_QueueCoreIsEncapsulated(t *testing.T) {
	owners := []string{"localQueue", "batch"}
	eachSource(t, func(s *source) bool { return s.dir == "internal/broker" && !s.test }, func(s *source) {
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || f.Body == nil || slices.Contains(owners, receiver(f)) {
				continue
			}
			ast.Inspect(f.Body, func(n ast.Node) bool {
				outer, ok := n.(*ast.SelectorExpr)
				if !ok {
					return true
				}
				if inner, ok := outer.X.(*ast.SelectorExpr); ok && inner.Sel.Name == "core" {
					t.Errorf("%s: %s reaches past the methods of localQueue", s.at(n.Pos()), f.Name.Name)
				}
				return true
			})
		}
	})
}

// receiver returns the name of f's receiver type, or "" for a function.
func receiver(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return ""
	}
	typ := f.Recv.List[0].Type
	if star, ok := typ.(*ast.StarExpr); ok {
		typ = star.X
	}
	if name, ok := typ.(*ast.Ident); ok {
		return name.Name
	}
	return ""
}
