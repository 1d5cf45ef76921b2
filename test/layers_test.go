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

// layer gives a package's level. The package may import packages of lower levels, the standard library
// except for its bans, and the modules that it lists.
type layer struct {
	pkg     string
	level   int
	modules []string // allowed import path prefixes from other modules
}

// layers mirrors the table in docs/internals/packages.md. A package that is not listed fails the test.
var layers = []layer{
	{"cmd/amqpd", 15, []string{"github.com/spf13/", "github.com/mattn/go-isatty"}},
	{"ctl", 14, []string{"github.com/spf13/pflag"}},
	{"internal/cli", 13, []string{"github.com/spf13/", "golang.org/x/term", "github.com/rabbitmq/amqp091-go", "golang.org/x/text/", "golang.org/x/sys/unix"}}, // above server, because its tests start nodes
	{"server", 12, nil},
	{"internal/config", 11, []string{"github.com/spf13/", "go.yaml.in/yaml/v3"}},
	{"internal/config/login", 10, nil},
	{"internal/config/rabbitconf", 9, nil},
	{"internal/config/parse", 8, nil},
	{"server/internal/control", 9, nil},
	{"server/internal/alarm", 8, nil},
	{"server/internal/proxy", 0, []string{"github.com/pires/go-proxyproto"}},
	{"internal/exitcode", 8, nil},
	{"internal/historyfile", 2, nil},
	{"internal/logfile", 0, nil},
	{"internal/migration", 7, nil},
	{"internal/restore", 7, []string{"github.com/klauspost/compress/zstd"}},
	{"internal/importer", 6, nil},
	{"internal/backup", 6, []string{"github.com/klauspost/compress/zstd"}},
	{"internal/operation", 3, nil},
	{"internal/standbyreport", 3, nil},
	{"internal/controlsocket", 3, nil},
	{"internal/spelling", -1, nil},
	{"internal/nodeclient", 2, []string{"github.com/spf13/pflag"}},
	{"internal/terminal", 0, []string{"github.com/mattn/go-isatty", "golang.org/x/text/width"}},
	{"mgmt", 8, []string{"github.com/klauspost/compress/zstd"}},
	{"mgmt/metrics", 7, []string{"github.com/prometheus/", "github.com/klauspost/compress/gzip"}},
	{"mgmt/nodes", 6, nil},
	{"mgmt/internal/history", 7, nil},
	{"mgmt/internal/findings", 7, nil},
	{"mgmt/internal/preview", 7, nil},
	{"mgmt/internal/shape", 1, nil},
	{"mgmt/internal/patch", 1, nil},
	{"mgmt/internal/patch/patchtest", 0, nil},
	{"mgmt/internal/termhash", 1, nil},
	{"mgmt/internal/timeline", 2, nil},
	{"mgmt/internal/webhook", 1, nil},
	{"migrate", 3, []string{"github.com/rabbitmq/amqp091-go"}},
	{"shovel", 6, nil},
	{"federation", 6, nil},
	{"broker", 5, nil},
	{"broker/internal/roster", 5, []string{"github.com/google/btree"}},
	{"mirror/link", 4, nil},
	{"protocol/amqp091", 4, nil},
	{"protocol/amqp10", 4, nil},
	{"internal/amqp10/client", 3, nil},
	{"internal/amqp10/frame", 2, nil},
	{"protocol/mqtt", 4, nil},
	{"protocol/stomp", 4, nil},
	{"protocol/stream", 4, nil},
	{"protocol/websocket", 4, nil},
	{"broker/auth/httpauth", 4, nil},
	{"broker/auth/ldap", 4, []string{"github.com/go-ldap/ldap/v3"}},
	{"broker/auth/oauth", 4, []string{"github.com/golang-jwt/jwt/v5", "github.com/MicahParks/jwkset"}},
	{"broker/auth", 3, nil},
	{"broker/xdeath", 1, nil},
	{"mirror", 3, nil},
	{"queue", 2, nil},
	{"stream", 2, nil},
	{"exchange", 4, nil},
	{"internal/selector", 3, nil},
	{"internal/amqp10", 1, []string{"github.com/klauspost/compress/", "github.com/pierrec/lz4/v4"}},
	{"cluster/meta", 2, []string{"github.com/google/btree"}},
	{"protocol/internal/gather", 0, nil},
	{"protocol", 1, nil},
	{"message", 0, nil},
	{"policy", 1, nil},
	{"cluster", 1, []string{"github.com/hashicorp/", "golang.org/x/sys/unix"}},
	{"store", 1, []string{"golang.org/x/sync/semaphore"}},
	{"store/internal/permuted", 0, nil},
	{"internal/queuename", 0, nil},
	{"internal/messagejson", 0, []string{"golang.org/x/text/"}},
	{"internal/amqpdial", 0, []string{"github.com/rabbitmq/amqp091-go"}},
	{"audit", 1, nil},
	{"internal/plugins", 2, nil},
	{"rabbitmq", 1, nil},
	{"internal/rabbitenv", 1, nil},
	{"amqp", -1, nil},
	{"internal/bench", 4, []string{"github.com/rabbitmq/amqp091-go", "github.com/HdrHistogram/hdrhistogram-go"}},
	{"internal/holdings", 2, nil},
	{"internal/topology", 7, []string{"go.yaml.in/yaml/v3", "golang.org/x/text/unicode/norm"}},
	{"internal/importplan", 5, nil},
	{"internal/transferplan", 0, nil},
	{"internal/messagecount", 0, nil},
	{"internal/refusal", 2, nil},
	{"internal/spent", 2, nil},
	{"internal/mux", 1, nil},
	{"internal/link", 4, nil},
	{"internal/pki", 1, []string{"github.com/youmark/pkcs8"}},
	{"internal/lww", 0, []string{"github.com/google/btree"}},
	{"internal/budget", 0, nil},
	{"internal/generation", 0, nil},
	{"internal/fair", 0, nil},
	{"internal/quota", 0, nil},
	{"internal/block", 0, nil},
	{"internal/socket", 0, []string{"golang.org/x/sys/unix"}},
	{"internal/archive", 1, nil},
	{"internal/seqset", 0, nil},
	{"internal/units", 2, nil},
	{"internal/standby", 7, []string{"github.com/prometheus/client_golang/", "github.com/klauspost/compress/zstd"}},
	{"kv", 0, []string{"go.etcd.io/bbolt"}},
	{"schedule", 0, nil},
	{"internal/yamlfile", 0, []string{"go.yaml.in/yaml/v3"}},
	{"textfile", 0, []string{"golang.org/x/text/"}},
	{"memory", 0, []string{"golang.org/x/sys/unix"}},
	{"web", 1, nil},
	{"disk", -1, []string{"golang.org/x/sys/unix"}},
	{"internal/manual", 0, []string{"github.com/yuin/goldmark", "github.com/kljensen/snowball/"}},
	{"docs", -1, nil},
	{"internal/linked", -1, nil},
	{"internal/licences", -1, nil},
	{"internal/apitext", -1, nil},
	{"internal/closure", -1, nil},
	{"internal/varint", -1, nil},
	{"internal/steady", -1, []string{"golang.org/x/sys/unix"}},
	{"internal/tick", -1, nil},
	{"internal/spread", -1, nil},
	{"internal/admission", -1, nil},
	{"internal/rollback", -1, nil},
	{"internal/outage", -1, nil},
	{"internal/limit", -1, nil},
	{"internal/reach", -1, nil},
	{"internal/passwords", -1, nil},
	{"internal/race", -1, nil},
	{"internal/testseed", -1, nil},
}

// testModules are additional modules that any test may import.
var testModules = []string{
	"pgregory.net/rapid", "go.uber.org/goleak", "github.com/rabbitmq/amqp091-go", "github.com/anishathalye/porcupine",
	"github.com/spf13/pflag", "github.com/pires/go-proxyproto", "github.com/youmark/pkcs8",
}

// ban forbids a package some imports that its level would allow.
type ban struct {
	pkg     string
	imports []string
	why     string
}

var bans = []ban{
	{"amqp", []string{"net", "time", "os", "sync", "context", "log"}, "the codec knows only bytes: no network, no clock, no goroutine"},
	{"policy", []string{"net", "time", "os", "sync", "context", "log"}, "an argument's meaning depends only on the argument"},
	{"exchange", []string{"net", "time", "os", "context", "log"}, "routing is a function of the message and the bindings"},
	{"schedule", []string{"net", "time", "os", "sync", "context", "log"}, "the caller passes in the time"},
	{"queue", []string{"net", "time", "os", "context", "log"}, "operations and the time go in, effects come out"},
	{"cluster/meta", []string{"net", "time", "os", "context", "log", "math/rand"}, "every node must compute the same state"},
	{"disk", []string{"net"}, "package disk deals only with files"},
	{"store", []string{"net"}, "the store deals only with files"},
	{"mgmt", []string{module + "queue", module + "store", module + "mirror"}, "the HTTP API sees views that broker hands out, and holds no queue's lock"},
	{"mgmt/metrics", []string{module + "queue", module + "store", module + "mirror"}, "metrics use only the views that broker returns"},
}

// pure lists the packages that start no goroutines and read no clock.
var pure = []string{"amqp", "policy", "exchange", "queue", "schedule", "broker/xdeath", "cluster/meta", "mirror", "internal/lww", "mgmt/internal/findings"}

// forbiddenNames are directory names that do not describe their contents.
var forbiddenNames = []string{"util", "utils", "common", "misc", "helpers", "helper", "base", "types", "interfaces", "lib", "pkg"}

// goPackage is the output of go list for one package.
type goPackage struct {
	ImportPath                string
	Imports                   []string
	TestImports, XTestImports []string
}

// packages lists the module's packages, except those under test/ and examples/, and the code generators named gen.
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
		if p.ImportPath == "test" || strings.HasPrefix(p.ImportPath, "test/") || strings.HasPrefix(p.ImportPath, "examples/") || path.Base(p.ImportPath) == "gen" {
			continue
		}
		list = append(list, p)
	}
}

// partLevel is the level of the broker and its parts.
const partLevel = 5

func isPart(pkg string) bool { return strings.HasPrefix(pkg, "broker/internal/") }

// layerOf finds the layer of one of our packages.
func layerOf(pkg string) (layer, bool) {
	i := slices.IndexFunc(layers, func(l layer) bool { return l.pkg == pkg })
	if i < 0 {
		// The broker's parts may import each other, and what the broker does.
		return layer{pkg, partLevel, nil}, isPart(pkg)
	}
	return layers[i], true
}

func TestLayers_ArrowsPointDown(t *testing.T) {
	for _, p := range packages(t) {
		from, ok := layerOf(p.ImportPath)
		if !ok {
			t.Errorf("%s has no layer: add it to layers in test/layers_test.go and to the table in docs/internals/packages.md", p.ImportPath)
			continue
		}
		for _, imported := range p.Imports {
			checkImport(t, from, imported, nil)
		}
		for _, imported := range slices.Concat(p.TestImports, p.XTestImports) {
			// The server's tests operate their nodes with rabbitmqctl, although the server itself must not import that package.
			isOperator := from.pkg == "server" && imported == module+"ctl"
			if imported != module+from.pkg && !isOperator {
				checkImport(t, from, imported, testModules)
			}
		}
	}
}

// checkImport checks one import against the layers. extra lists modules that are allowed in addition
// to the layer's.
func checkImport(t *testing.T, from layer, imported string, extra []string) {
	t.Helper()
	if pkg, ours := strings.CutPrefix(imported, module); ours {
		if to, ok := layerOf(pkg); ok && to.level >= from.level && (!isPart(pkg) || from.level != partLevel) {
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

// A package that only the broker's tests can exercise is a piece of the broker, and belongs beside its caller.
func TestLayers_InternalPackagesOfTheBrokerHaveTests(t *testing.T) {
	imported, tested := map[string]bool{}, map[string]bool{}
	eachSource(t, func(s *source) bool { return s.dir == "broker" && !s.test }, func(s *source) {
		for _, spec := range s.file.Imports {
			pkg, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
			if ours && slices.Contains(strings.Split(pkg, "/"), "internal") {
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
	isProtocol := func(s *source) bool {
		return strings.HasPrefix(s.dir, "protocol/") || s.dir == "test/internal/exampleprotocol" && !s.test
	}
	checked := 0
	eachSource(t, isProtocol, func(s *source) {
		checked++
		allowed := []string{"amqp", "protocol"}
		if s.dir != "test/internal/exampleprotocol" {
			allowed = append(allowed, "message", "internal/reach", "internal/refusal", "protocol/internal/gather", s.dir)
		}
		if s.test {
			allowed = append(allowed, "internal/testseed")
		}
		if s.dir == "protocol/amqp10" {
			allowed = append(allowed, "internal/amqp10", "internal/amqp10/frame", "internal/selector", "internal/budget")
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
	eachSource(t, func(s *source) bool { return !s.test && s.dir == "cluster/meta" }, func(s *source) {
		ast.Inspect(s.file, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok {
				if pkg, name := s.callee(call); pkg == module+"policy" && (name == "NewMatcher" || name == "CompilePattern") {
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
