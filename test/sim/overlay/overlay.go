package overlay

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// GoRelease is the release of Go whose runtime and library the edits quote.
const GoRelease = "1.27"

// Overlay is a set of edited source files.
type Overlay struct {
	goroot, module string
	files          map[string][]byte // by the path of the original
}

// New applies all edits to the sources of Go and of the module, which are in the given directories.
func New(goroot, module string) (*Overlay, error) {
	o := &Overlay{goroot: goroot, module: module, files: map[string][]byte{}}
	for _, e := range edits {
		if err := o.apply(e); err != nil {
			return nil, err
		}
	}
	for _, pkg := range extended {
		text, err := os.ReadFile(filepath.Join(module, "test/sim/overlay/testdata", filepath.Base(pkg)+".go"))
		if err != nil {
			return nil, err
		}
		o.files[o.path(pkg+"/simulated.go")] = text
	}
	return o, nil
}

// path returns the place of a file whose name begins with its import path.
func (o *Overlay) path(name string) string {
	if below, ours := strings.CutPrefix(name, "amqpd/"); ours {
		return filepath.Join(o.module, below)
	}
	return filepath.Join(o.goroot, "src", name)
}

func (o *Overlay) read(path string) ([]byte, error) {
	if text := o.files[path]; text != nil {
		return text, nil
	}
	return os.ReadFile(path)
}

// edit changes the files that match a pattern. It adds no lines, so stack traces fit the originals.
type edit struct {
	files  string
	place  string                   // what it looks for
	change func(text []byte) []byte // returns text if it lacks the place
}

func (o *Overlay) apply(e edit) error {
	paths, err := filepath.Glob(o.path(e.files))
	if err != nil {
		return err
	}
	found := false
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := o.read(path)
		if err != nil {
			return err
		}
		if changed := e.change(text); !bytes.Equal(changed, text) {
			o.files[path] = changed
			found = true
		}
	}
	if !found && !strings.HasPrefix(e.files, "amqpd/") {
		return fmt.Errorf("the simulator needs Go %s: in this release, %s has no %q", GoRelease, e.files, e.place)
	}
	if !found {
		return fmt.Errorf("%s has no %q any more: update test/sim/overlay/edits.go", e.files, e.place)
	}
	return nil
}

// replace changes every occurrence of a text.
func replace(files, from, to string) edit {
	return edit{files, from, func(text []byte) []byte { return bytes.ReplaceAll(text, []byte(from), []byte(to)) }}
}

// after adds code behind a text.
func after(files, text, code string) edit { return replace(files, text, text+code) }

// begin adds a first statement to a function, or to a method named Type.Method.
func begin(files, function, statement string) edit {
	receiver, name, isMethod := strings.Cut(function, ".")
	head := "func " + function + "("
	if isMethod {
		head = receiver + ") " + name + "("
	}
	return edit{files, head, func(text []byte) []byte {
		f := functionAt(text, bytes.Index(text, []byte(head)))
		if f == nil {
			return text
		}
		return slices.Concat(text[:f.Body.Lbrace], []byte(statement+";"), text[f.Body.Lbrace:])
	}}
}

// functionAt returns the function that contains an offset of a source file, or nil. Its positions are offsets plus 1.
func functionAt(text []byte, offset int) *ast.FuncDecl {
	if offset < 0 {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil {
		return nil
	}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && int(f.Pos()) <= offset+1 && offset+1 < int(f.End()) {
			return f
		}
	}
	return nil
}

// Write stores the files in dir, and returns the value for -overlay.
func (o *Overlay) Write(dir string) (string, error) {
	copies := map[string]string{}
	for path, text := range o.files {
		copies[path] = filepath.Join(dir, fmt.Sprint(len(copies), ".go"))
		if err := os.WriteFile(copies[path], text, 0o600); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, list, 0o600)
}
