package overlay

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// MutantVariable names the environment variable that selects a mutant in the binaries of ForFinders.
const MutantVariable = "AMQPD_MUTANT"

// removals is the file with a mutant for each row of docs/internals/removals.md.
const removals = "amqpd/test/sim/overlay/testdata/removals.txt"

// Mutant is a set of edits that removes one rule from the product.
type Mutant struct {
	Name string
	// Package and Test name its finder, an ordinary test that must fail with it. Both may be empty.
	Package, Test string

	place string   // the file and line that define it
	edits []string // three lines for each: the file, "- old" and "+ new"
}

// selector is how a binary learns the name of its mutant: an expression that uses one package, as "mutantsource".
type selector struct{ pkg, expression string }

// AddMutants compiles all mutants into the simulator, and returns them. Each of mirror/testdata/mutants.txt removes a
// rule of the replication protocol. Those that edit a test instead of the product are left out, unless
// testdata/mutants.txt has a counterpart.
//
// One binary serves for all of them: a function begins with a mutated copy of its body, which runs if
// runtime.SimMutant names the mutant.
func (o *Overlay) AddMutants() ([]Mutant, error) {
	return o.addMutants(selector{"runtime", "mutantsource.SimMutant"},
		"amqpd/mirror/testdata/mutants.txt", "amqpd/test/sim/overlay/testdata/mutants.txt", removals)
}

// ForFinders returns an overlay for ordinary tests, which has only the mutants with a finder.
func ForFinders(module string) (*Overlay, []Mutant, error) {
	o := &Overlay{module: module, files: map[string][]byte{}}
	list, err := o.addMutants(selector{"os", `mutantsource.Getenv("` + MutantVariable + `")`}, removals)
	return o, list, err
}

func (o *Overlay) addMutants(by selector, files ...string) (list []Mutant, err error) {
	for _, name := range files {
		text, err := os.ReadFile(o.path(name))
		if err != nil {
			return nil, err
		}
		list = append(list, parseMutants(strings.TrimPrefix(name, "amqpd/"), string(text))...)
	}
	intact := &Overlay{files: maps.Clone(o.files)}
	var outdated []error
	for _, m := range list {
		for e := range slices.Chunk(m.edits, 3) {
			err = o.mutate(intact, by, m.Name, o.path("amqpd/"+e[0]), e[1][1:], e[2][1:])
			if err != nil {
				outdated = append(outdated, fmt.Errorf("%s: mutant %s: %w", m.place, m.Name, err))
			}
		}
	}
	return list, errors.Join(outdated...)
}

func parseMutants(file, text string) (list []Mutant) {
	line := 1
	for block := range strings.SplitSeq(text, "\n\n") {
		place := fmt.Sprint(file, ":", line)
		line += strings.Count(block, "\n") + 2
		lines := strings.Split(strings.TrimSpace(block), "\n")
		if len(lines) < 4 || lines[0][0] == '#' || strings.Contains(block, "_test.go\n") {
			continue
		}
		m := Mutant{place: place, edits: lines[1:]}
		m.Name, _, _ = strings.Cut(lines[0], ":")
		finder, has := strings.CutPrefix(lines[1], "= ")
		if has {
			m.Package, m.Test, _ = strings.Cut(finder, " ")
			m.edits = lines[2:]
		}
		list = append(list, m)
	}
	return list
}

func (o *Overlay) mutate(intact *Overlay, by selector, name, path, from, to string) error {
	from = strings.TrimPrefix(from, " ")
	original, err := intact.read(path)
	if err != nil {
		return err
	}
	f := functionAt(original, bytes.Index(original, []byte(from)))
	if f == nil {
		return fmt.Errorf("no function of %s has %q", path, from)
	}
	head := original[f.Pos()-1 : f.Body.Lbrace]
	mutated := strings.Replace(string(original[f.Pos()-1:f.End()-1]), from, strings.TrimPrefix(to, " "), 1)
	body, sameHead := strings.CutPrefix(mutated[:len(mutated)-1], string(head))
	if !sameHead {
		return fmt.Errorf("%q changes more than the body of %s", to, f.Name)
	}
	call := fmt.Sprintf("func() {%s}(); return", body)
	if r := f.Type.Results; r != nil {
		call = fmt.Sprintf("return func() %s {%s}()", original[r.Pos()-1:r.End()-1], body)
	}
	text, err := o.read(path)
	if err != nil {
		return err
	}
	imports := fmt.Appendf(nil, "; import mutantsource %q", by.pkg)
	if !bytes.Contains(text, imports) {
		clause := bytes.Index(text, []byte("package "))
		end := clause + bytes.IndexByte(text[clause:], '\n')
		text = slices.Concat(text[:end], imports, text[end:])
	}
	line := 1 + bytes.Count(original[:f.Body.Lbrace], []byte("\n")) // restored after the copy, so that stack traces fit the original
	o.files[path] = bytes.Replace(text, head, fmt.Appendf(nil, "%s if %s == %q {%s};/*line :%d:1*/", head, by.expression, name, call, line), 1)
	return nil
}
