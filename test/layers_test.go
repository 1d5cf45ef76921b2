package test

import (
	"bytes"
	"encoding/json"
	"errors"
	"go/ast"
	"io"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

// module is the path that our own imports begin with.
const module = "amqpd/"

// layer is a package's place: it may import packages of lower layers, the
// standard library but for what its rules forbid, and the modules it lists.
type layer struct {
	pkg     string
	level   int
	modules []string // prefixes of the import paths it may use from other modules
}

// layers is the table in docs/architecture.md. A package that is not here
// fails the test: give it a layer first.
var layers = []layer{
	{"cmd/amqpd", 9, []string{"github.com/spf13/", "go.yaml.in/yaml/v3", "github.com/pires/go-proxyproto", "github.com/youmark/pkcs8"}},
	{"ctl", 7, []string{"github.com/spf13/pflag"}},
	{"mgmt", 8, nil},
	{"mgmt/metrics", 7, []string{"github.com/prometheus/"}},
	{"mgmt/nodes", 6, nil},
	{"mgmt/internal/history", 7, nil},
	{"mgmt/internal/shape", 1, nil},
	{"mgmt/internal/patch", 1, nil},
	{"mgmt/internal/patch/patchtest", 0, nil},
	{"mgmt/internal/termhash", 1, nil},
	{"migrate", 0, []string{"github.com/rabbitmq/amqp091-go"}},
	{"broker", 5, nil},
	{"mirror/link", 4, nil},
	{"protocol/amqp091", 4, nil},
	{"broker/auth", 3, nil},
	{"broker/xdeath", 1, nil},
	{"mirror", 3, nil},
	{"queue", 2, nil},
	{"exchange", 2, nil},
	{"cluster/meta", 2, []string{"github.com/google/btree"}},
	{"protocol", 1, nil},
	{"message", 1, nil},
	{"policy", 1, nil},
	{"cluster", 1, []string{"github.com/hashicorp/", "golang.org/x/sys/unix"}},
	{"store", 1, nil},
	{"audit", 1, nil},
	{"rabbitmq", 1, nil},
	{"amqp", 0, nil},
	{"disk", 0, []string{"golang.org/x/sys/unix"}},
	{"kv", 0, []string{"go.etcd.io/bbolt"}},
	{"schedule", 0, nil},
	{"textfile", 0, []string{"golang.org/x/text/"}},
	{"memory", 0, nil},
	{"web", 0, nil},
}

// testModules are what any test may import besides.
var testModules = []string{"pgregory.net/rapid", "go.uber.org/goleak", "github.com/rabbitmq/amqp091-go", "github.com/anishathalye/porcupine"}

// ban forbids imports to a package beyond what its level says.
type ban struct {
	pkg     string
	imports []string
	why     string
}

var bans = []ban{
	{"amqp", []string{"net", "time", "os", "sync", "context", "log"}, "the codec knows only bytes: no network, no clock, no goroutine"},
	{"policy", []string{"net", "time", "os", "sync", "context", "log"}, "what an argument means depends on nothing but the argument"},
	{"exchange", []string{"net", "time", "os", "context", "log"}, "routing is a function of the message and the bindings"},
	{"schedule", []string{"net", "time", "os", "sync", "context", "log"}, "who calls says what time it is"},
	{"queue", []string{"net", "time", "os", "context", "log"}, "operations and the time go in, effects come out"},
	{"cluster/meta", []string{"net", "time", "os", "context", "log", "math/rand"}, "every node must compute the same state"},
	{"disk", []string{"net"}, "a disk knows files"},
	{"store", []string{"net"}, "the store knows files"},
	{"mgmt", []string{module + "queue", module + "store", module + "mirror"}, "the HTTP API sees views that broker hands out, and holds no queue's lock"},
	{"mgmt/metrics", []string{module + "queue", module + "store", module + "mirror"}, "metrics are made of what broker hands out"},
}

// pure are the packages without a goroutine and without a clock of their own.
var pure = []string{"amqp", "policy", "exchange", "queue", "schedule", "broker/xdeath", "cluster/meta", "mirror"}

// forbiddenNames are folders that say nothing of what is in them.
var forbiddenNames = []string{"util", "utils", "common", "misc", "helpers", "helper", "base", "types", "interfaces", "lib", "pkg"}

// goPackage is what go list tells of a package.
type goPackage struct {
	ImportPath                string
	Imports                   []string
	TestImports, XTestImports []string
}

// packages lists the module's packages, but for those of the folder test and
// for the programs named gen that write Go code.
func packages(t *testing.T) []goPackage {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Imports,TestImports,XTestImports", "./...")
	cmd.Dir = root
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, stderr.String())
	}
	var list []goPackage
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p goPackage
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return list
		} else if err != nil {
			t.Fatal(err)
		}
		p.ImportPath = strings.TrimPrefix(p.ImportPath, module)
		if p.ImportPath == "test" || strings.HasPrefix(p.ImportPath, "test/") || path.Base(p.ImportPath) == "gen" {
			continue
		}
		list = append(list, p)
	}
}

// layerOf finds the layer of one of our packages.
func layerOf(pkg string) (layer, bool) {
	i := slices.IndexFunc(layers, func(l layer) bool { return l.pkg == pkg })
	if i < 0 {
		return layer{}, false
	}
	return layers[i], true
}

func TestLayers_ArrowsPointDown(t *testing.T) {
	for _, p := range packages(t) {
		from, ok := layerOf(p.ImportPath)
		if !ok {
			t.Errorf("%s has no layer: add it to layers in test/layers_test.go and to the table in docs/architecture.md", p.ImportPath)
			continue
		}
		for _, imported := range p.Imports {
			checkImport(t, from, imported, nil)
		}
		for _, imported := range slices.Concat(p.TestImports, p.XTestImports) {
			if imported != module+from.pkg {
				checkImport(t, from, imported, testModules)
			}
		}
	}
}

// checkImport holds one import to the layers; extra are modules that it may
// come from besides those of its layer.
func checkImport(t *testing.T, from layer, imported string, extra []string) {
	t.Helper()
	if pkg, ours := strings.CutPrefix(imported, module); ours {
		if to, ok := layerOf(pkg); ok && to.level >= from.level {
			t.Errorf("%s (layer %d) imports %s (layer %d); arrows only point down", from.pkg, from.level, pkg, to.level)
		}
		return
	}
	if first, _, _ := strings.Cut(imported, "/"); !strings.Contains(first, ".") {
		return // the standard library
	}
	for _, prefix := range slices.Concat(from.modules, extra) {
		if strings.HasPrefix(imported, prefix) {
			return
		}
	}
	t.Errorf("%s imports %s; list a dependency with its package in test/layers_test.go, and say why in the commit", from.pkg, imported)
}

func TestLayers_Bans(t *testing.T) {
	for _, p := range packages(t) {
		for _, b := range bans {
			if b.pkg != p.ImportPath {
				continue
			}
			for _, imported := range p.Imports {
				if banned(b, imported) {
					t.Errorf("%s imports %s: %s", p.ImportPath, imported, b.why)
				}
			}
		}
	}
}

// banned tells whether b forbids an import. A package forbids those below it
// too (net forbids net/http), but sync allows sync/atomic.
func banned(b ban, imported string) bool {
	for _, name := range b.imports {
		if imported == name || strings.HasPrefix(imported, name+"/") && imported != "sync/atomic" {
			return true
		}
	}
	return false
}

// A protocol reaches the engine only through package protocol. The toy protocol is the proof that
// this is enough, so it is held to the two packages that every protocol needs.
func TestLayers_ProtocolsDoNotImportTheEngine(t *testing.T) {
	isProtocol := func(s *source) bool { return strings.HasPrefix(s.dir, "protocol/") || s.dir == "test/toy" && !s.test }
	checked := 0
	eachSource(t, isProtocol, func(s *source) {
		checked++
		allowed := []string{"amqp", "protocol"}
		if s.dir != "test/toy" {
			allowed = append(allowed, "message", s.dir)
		}
		for _, spec := range s.file.Imports {
			if pkg, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module); ours && !slices.Contains(allowed, pkg) {
				t.Errorf("%s imports %s; a protocol may import only %v", s.path, pkg, allowed)
			}
		}
	})
	if checked == 0 {
		t.Error("found no protocol")
	}
}

func TestLayers_PurePackages(t *testing.T) {
	clocks := []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"}
	keep := func(s *source) bool { return !s.test && slices.Contains(pure, s.dir) }
	eachSource(t, keep, func(s *source) {
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s starts a goroutine; package %s is pure", s.at(n.Pos()), s.dir)
			case *ast.CallExpr:
				if pkg, name := s.callee(n); pkg == "time" && slices.Contains(clocks, name) {
					t.Errorf("%s reads a clock (time.%s); package %s is told the time", s.at(n.Pos()), name, s.dir)
				}
			}
			return true
		})
	})
}

// All changes of definitions wait while one is carried out, and a pattern may take long.
func TestLayers_NoPatternIsTriedWhileDefinitionsChange(t *testing.T) {
	eachSource(t, func(s *source) bool { return !s.test && s.dir == "cluster/meta" }, func(s *source) {
		ast.Inspect(s.file, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok {
				if pkg, name := s.callee(call); pkg == module+"policy" && (name == "NewMatcher" || name == "CompilePattern") {
					t.Errorf("%s compiles a pattern: who proposes a command does that", s.at(n.Pos()))
				}
			}
			return true
		})
	})
}

func TestLayers_FolderNamesSaySomething(t *testing.T) {
	eachSource(t, nil, func(s *source) {
		for part := range strings.SplitSeq(s.dir, "/") {
			if slices.Contains(forbiddenNames, part) {
				t.Errorf("%s: a folder named %s says nothing of what is in it", s.path, part)
			}
		}
	})
}
