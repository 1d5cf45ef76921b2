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

// module is the prefix of this module's import paths.
const module = "amqpd/"

// testModules are additional modules that any test may import.
var testModules = []string{
	"pgregory.net/rapid", "go.uber.org/goleak", "github.com/rabbitmq/amqp091-go", "github.com/anishathalye/porcupine",
	"github.com/spf13/pflag", "github.com/pires/go-proxyproto", "github.com/youmark/pkcs8", "golang.org/x/text",
	"github.com/standard-webhooks/standard-webhooks/libraries",
}

// ban forbids a package some imports that its layer would allow.
type ban struct {
	pkg     string
	imports []string
	why     string
}

var bans = []ban{
	{"amqp", []string{"net", "time", "os", "sync", "context", "log"}, "the codec knows only bytes: no network, no clock, no goroutine"},
	{"internal/policy", []string{"net", "time", "os", "sync", "context", "log"}, "an argument's meaning depends only on the argument"},
	{"exchange", []string{"net", "time", "os", "context", "log"}, "routing is a function of the message and the bindings"},
	{"queue/schedule", []string{"net", "time", "os", "sync", "context", "log"}, "the caller passes in the time"},
	{"queue", []string{"net", "time", "os", "context", "log"}, "operations and the time go in, effects come out"},
	{"internal/cluster/meta", []string{"net", "time", "os", "context", "log", "math/rand"}, "every node must compute the same state"},
	{"internal/plumbing/disk", []string{"net"}, "package disk deals only with files"},
	{"store", []string{"net"}, "the store deals only with files"},
	{"mgmt", []string{module + "queue", module + "store", module + "mirror"}, "the HTTP API sees views that broker hands out, and holds no queue's lock"},
	{"mgmt/metrics", []string{module + "queue", module + "store", module + "mirror"}, "metrics use only the views that broker returns"},
}

// pure lists the packages that start no goroutines and read no clock.
var pure = []string{
	"amqp", "exchange", "queue", "queue/schedule", "mirror", "mgmt/findings",
	"internal/policy", "internal/message/xdeath", "internal/cluster/meta", "internal/broker/sessions/lww",
}

// forbiddenNames are directory names that do not describe their contents.
var forbiddenNames = []string{"util", "utils", "common", "misc", "helpers", "helper", "base", "types", "interfaces", "lib", "pkg"}

// goPackage is the output of go list for one package.
type goPackage struct {
	ImportPath                string
	Imports                   []string
	TestImports, XTestImports []string
}

// packages lists the module's packages, except those that are not part of the product.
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
		if within(p.ImportPath, "test") || within(p.ImportPath, "examples") || within(p.ImportPath, "packaging") || path.Base(p.ImportPath) == "gen" {
			continue
		}
		list = append(list, p)
	}
}

// within reports whether a package is a folder, or lies below that folder.
func within(pkg, folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") }

// layer is a folder on the map in packages.md. A folder may import only the folders on later lines.
type layer struct {
	folder string
	line   int
}

func readLayers(t *testing.T) (layers []layer) {
	t.Helper()
	block := strings.Split(readPage(t, "docs/internals/packages.md"), "```")[1]
	for line, text := range strings.Split(block, "\n") {
		folders, _, _ := strings.Cut(text, "  ")
		for folder := range strings.FieldsSeq(folders) {
			layers = append(layers, layer{strings.TrimSuffix(folder, "/"), line})
		}
	}
	return layers
}

func layerOf(layers []layer, pkg string) (layer, bool) {
	for _, l := range layers {
		if within(pkg, l.folder) {
			return l, true
		}
	}
	return layer{}, false
}

func TestLayers_ArrowsPointDown(t *testing.T) {
	layers := readLayers(t)
	for _, p := range packages(t) {
		from, ok := layerOf(layers, p.ImportPath)
		if !ok {
			t.Errorf("%s is in no folder of the map in docs/internals/packages.md", p.ImportPath)
			continue
		}
		imports := slices.Concat(p.TestImports, p.XTestImports)
		if from.folder == "server" { // its tests operate their nodes with rabbitmqctl
			imports = slices.DeleteFunc(imports, func(i string) bool { return i == module+"internal/cli/ctl" })
		}
		for _, imported := range slices.Concat(p.Imports, imports) {
			pkg, ours := strings.CutPrefix(imported, module)
			to, ok := layerOf(layers, pkg)
			switch {
			case !ours || !ok || to == from:
			case to.line <= from.line:
				t.Errorf("%s imports %s, but %s is not beneath %s on the map", p.ImportPath, pkg, to.folder, from.folder)
			case strings.HasPrefix(pkg, "internal/broker/"):
				t.Errorf("%s imports %s, which is private to %s", p.ImportPath, pkg, to.folder)
			}
		}
	}
}

// readDependencies returns the modules that dependencies.md lists for each package.
func readDependencies(t *testing.T) map[string][]string {
	t.Helper()
	names := func(cell string) []string {
		return strings.FieldsFunc(cell, func(r rune) bool { return strings.ContainsRune("`, ", r) })
	}
	modules := map[string][]string{}
	for line := range strings.Lines(readPage(t, "docs/internals/dependencies.md")) {
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, "|")
		for _, pkg := range names(cells[2]) {
			modules[pkg] = append(modules[pkg], names(cells[1])...)
		}
	}
	return modules
}

func TestLayers_DependenciesAreListed(t *testing.T) {
	listed := readDependencies(t)
	check := func(pkg string, imports, modules []string) {
		for _, imported := range imports {
			host, _, _ := strings.Cut(imported, "/")
			isListed := slices.ContainsFunc(modules, func(m string) bool { return strings.Contains("/"+imported+"/", "/"+m+"/") })
			if strings.Contains(host, ".") && !isListed {
				t.Errorf("%s imports %s; list that in docs/internals/dependencies.md, with the reason", pkg, imported)
			}
		}
	}
	for _, p := range packages(t) {
		check(p.ImportPath, p.Imports, listed[p.ImportPath])
		check(p.ImportPath, slices.Concat(p.TestImports, p.XTestImports), slices.Concat(listed[p.ImportPath], testModules))
	}
}

// A package that only the broker's tests can exercise is a piece of the broker, and belongs beside its caller.
func TestLayers_InternalPackagesOfTheBrokerHaveTests(t *testing.T) {
	imported, tested := map[string]bool{}, map[string]bool{}
	eachSource(t, func(s *source) bool { return s.dir == "internal/broker" && !s.test }, func(s *source) {
		for _, spec := range s.file.Imports {
			pkg, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
			if ours && within(pkg, "internal") && strings.Count(pkg, "/") > 1 {
				imported[pkg] = true
			}
		}
	})
	if len(imported) == 0 {
		t.Fatal("found no internal package that broker imports")
	}
	eachSource(t, func(s *source) bool { return s.test }, func(s *source) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && strings.HasPrefix(f.Name.Name, "Test") && f.Name.Name != "TestMain" {
				tested[s.dir] = true
			}
		}
	})
	for pkg := range imported {
		if !tested[pkg] {
			t.Errorf("broker imports %s, which has no tests of its own: write some, or move its code beside its caller", pkg)
		}
	}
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

// banned reports whether b forbids an import. A ban covers subpackages (net covers net/http), except
// that sync/atomic is always allowed.
func banned(b ban, imported string) bool {
	for _, name := range b.imports {
		if imported == name || strings.HasPrefix(imported, name+"/") && imported != "sync/atomic" {
			return true
		}
	}
	return false
}

// A protocol reaches the engine only through package protocol. The toy protocol proves that this is
// enough, so it may import only the two packages that every protocol needs.
func TestLayers_ProtocolsDoNotImportTheEngine(t *testing.T) {
	sharedByCodecs := []string{"refusal", "selector", "frame"}
	isProtocol := func(s *source) bool {
		isCodec := strings.HasPrefix(s.dir, "internal/protocol/") && !slices.Contains(sharedByCodecs, path.Base(s.dir))
		return isCodec || s.dir == "test/internal/exampleprotocol" && !s.test
	}
	checked := 0
	eachSource(t, isProtocol, func(s *source) {
		checked++
		allowed := []string{"amqp", "internal/protocol"}
		if s.dir != "test/internal/exampleprotocol" {
			allowed = append(allowed, "internal/message", "internal/plumbing/reach", "internal/protocol/refusal", "internal/protocol/gather", s.dir)
		}
		if s.test {
			allowed = append(allowed, "internal/plumbing/testseed")
		}
		if s.dir == "internal/protocol/amqp10" {
			allowed = append(allowed, "internal/message/amqp10", "internal/protocol/amqp10/frame", "internal/protocol/selector", "internal/plumbing/budget")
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
					t.Errorf("%s reads a clock (time.%s); package %s takes the time as an argument", s.at(n.Pos()), name, s.dir)
				}
			}
			return true
		})
	})
}

// Changes of definitions are applied one at a time, so a slow pattern would delay all of them.
func TestLayers_NoPatternIsTriedWhileDefinitionsChange(t *testing.T) {
	eachSource(t, func(s *source) bool { return !s.test && s.dir == "internal/cluster/meta" }, func(s *source) {
		ast.Inspect(s.file, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok {
				if pkg, name := s.callee(call); pkg == module+"internal/policy" && (name == "NewMatcher" || name == "CompilePattern") {
					t.Errorf("%s compiles a pattern: the proposer of a command must do that", s.at(n.Pos()))
				}
			}
			return true
		})
	})
}

func TestLayers_DirectoryNamesAreDescriptive(t *testing.T) {
	eachSource(t, nil, func(s *source) {
		for part := range strings.SplitSeq(s.dir, "/") {
			if slices.Contains(forbiddenNames, part) {
				t.Errorf("%s: the directory name %s does not describe its contents", s.path, part)
			}
		}
	})
}
