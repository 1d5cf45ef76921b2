package overlay

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// AddMutants compiles in the mutants of mirror/testdata/mutants.txt, each of which removes a rule of the replication
// protocol, and returns their names. Those that edit a test instead of the product are left out, unless
// testdata/mutants.txt has a counterpart. That file also has the mutants that remove too many messages.
//
// One binary serves for all of them: a function begins with a mutated copy of its body, which runs if
// runtime.SimMutant names the mutant.
func (o *Overlay) AddMutants() (names []string, err error) {
	list, err := os.ReadFile(o.path("amqpd/mirror/testdata/mutants.txt"))
	if err != nil {
		return nil, err
	}
	counterparts, err := os.ReadFile(o.path("amqpd/test/sim/overlay/testdata/mutants.txt"))
	if err != nil {
		return nil, err
	}
	intact := &Overlay{files: maps.Clone(o.files)}
	for block := range strings.SplitSeq(string(list)+"\n"+string(counterparts), "\n\n") {
		lines := strings.Split(strings.TrimSpace(block), "\n")
		if len(lines) < 4 || lines[0][0] == '#' || strings.Contains(block, "_test.go\n") {
			continue
		}
		name, _, _ := strings.Cut(lines[0], ":")
		for e := range slices.Chunk(lines[1:], 3) {
			if err := o.mutate(intact, name, o.path("amqpd/"+e[0]), e[1][1:], e[2][1:]); err != nil {
				return nil, fmt.Errorf("mutant %s: %w", name, err)
			}
		}
		names = append(names, name)
	}
	return names, nil
}

func (o *Overlay) mutate(intact *Overlay, name, path, from, to string) error {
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
	const importRuntime = `; import simruntime "runtime"`
	if !bytes.Contains(text, []byte(importRuntime)) {
		clause := bytes.Index(text, []byte("package "))
		end := clause + bytes.IndexByte(text[clause:], '\n')
		text = slices.Concat(text[:end], []byte(importRuntime), text[end:])
	}
	o.files[path] = bytes.Replace(text, head, fmt.Appendf(nil, "%s if simruntime.SimMutant == %q {%s};", head, name, call), 1)
	return nil
}
