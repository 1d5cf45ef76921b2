// Command pauses runs tests on a modified copy of the code that sleeps for a few milliseconds wherever
// another goroutine could interleave: after an unlock and at the start of a goroutine. A test that
// fails once in a thousand runs, because it or the code relies on an order that nothing guarantees,
// fails quickly this way.
//
//	make pauses                                         all packages with goroutines
//	AMQPD_PAUSES_SEED=7 make pauses PAUSED=./internal/broker     one package, with the pauses of an earlier run
//	go run ./test/tools/pauses -run Confirm ./internal/broker          any arguments of go test
//
// The amqpd binary that the tests start also pauses. A failure is not a bug if it comes from a timeout
// that is shorter than the sum of the pauses, or from a count of allocations.
package main

import (
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"amqpd/test/tools/pauses/lull"
)

func main() {
	log.SetFlags(0)
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	dir, err := os.MkdirTemp("", "pauses")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "amqpd")
	if err := instrument(dir, overlay); err != nil {
		return err
	}
	seed := cmp.Or(os.Getenv(lull.SeedEnv), strconv.Itoa(int(rand.Uint32())))
	log.Printf("again with %s=%s", lull.SeedEnv, seed)
	for _, command := range [][]string{
		{"build", "-overlay", overlay, "-o", binary, "./cmd/amqpd"},
		append([]string{"test", "-overlay", overlay, "-vet=off", "-count=1"}, args...),
	} {
		cmd := exec.Command("go", command...)
		// AMQPD_HERE is the program that test/tools/remote-queues starts.
		cmd.Env = append(os.Environ(), lull.SeedEnv+"="+seed, "AMQPD_HERE="+binary, "AMQPD_BINARY="+cmp.Or(os.Getenv("AMQPD_BINARY"), binary))
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			return err
		}
	}
	return nil
}

// instrument writes the modified source files to a directory, and the overlay file that lists them for the
// go command.
func instrument(dir, overlay string) error {
	files, err := exec.Command("go", "list", "-f", `{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}`, "./...").Output()
	if err != nil {
		return err
	}
	replace := map[string]string{}
	for i, path := range strings.Fields(string(files)) {
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		changed, err := paused(source)
		if err != nil {
			return err
		}
		if changed == nil {
			continue
		}
		replace[path] = filepath.Join(dir, strconv.Itoa(i)+".go")
		if err := os.WriteFile(replace[path], changed, 0o600); err != nil {
			return err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(overlay, list, 0o600)
}

// paused returns source with pauses inserted on existing lines, so that line numbers do not change. It
// returns nil if the source has no place for a pause.
func paused(source []byte) ([]byte, error) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	added := map[token.Pos]string{}
	body := func(call *ast.CallExpr) {
		for _, f := range append(call.Args, call.Fun) {
			if f, ok := f.(*ast.FuncLit); ok {
				added[f.Body.Lbrace+1] = "lull.Sometimes(2);"
			}
		}
	}
	started := map[string]bool{}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			body(n.Call)
			started[name(n.Call)] = true
		case *ast.CallExpr:
			if name(n) == "Go" {
				body(n)
			}
		case *ast.ExprStmt:
			if call, ok := n.X.(*ast.CallExpr); ok && strings.HasSuffix(name(call), "Unlock") {
				added[n.End()] = ";lull.Sometimes(3)"
			}
		case *ast.DeferStmt:
			if strings.HasSuffix(name(n.Call), "Unlock") {
				added[n.Pos()] = "defer lull.Sometimes(5);"
			}
		}
		return true
	})
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && started[f.Name.Name] {
			added[f.Body.Lbrace+1] = "lull.Sometimes(2);"
		}
	}
	if len(added) == 0 {
		return nil, nil
	}
	added[file.Name.End()] = `;import "amqpd/test/tools/pauses/lull"`
	places := make([]token.Pos, 0, len(added))
	for at := range added {
		places = append(places, at)
	}
	slices.Sort(places)
	for _, at := range slices.Backward(places) {
		source = slices.Insert(source, int(at)-1, []byte(added[at])...)
	}
	return source, nil
}

// name returns the name of the function or method that is called, if it has one.
func name(call *ast.CallExpr) string {
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return f.Name
	case *ast.SelectorExpr:
		return f.Sel.Name
	}
	return ""
}
