package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"amqpd/test/sim/overlay"
)

// runFinders checks that the test which each mutant names passes without it, and fails with it. Each package is compiled
// once, with all mutants.
func runFinders(module string) error {
	o, rules, err := overlay.ForFinders(module)
	if err == nil {
		rules, err = matching(rules, *finders)
	}
	if err != nil {
		return err
	}
	dir := filepath.Join(module, "bin", "finders")
	args := []string{"-o", dir + "/"}
	for _, m := range rules {
		if !slices.Contains(args, "./"+m.Package) {
			args = append(args, "./"+m.Package)
		}
	}
	err = compile(o, nil, args...)
	if err != nil {
		return err
	}
	missed := 0
	for o := range inParallel(rules, func(m overlay.Mutant) outcome { return find(dir, m) }) {
		if o.Invariant == "" {
			missed++
		}
		fmt.Printf("%-28s %s\n", o.mutant, o.Detail)
	}
	if missed > 0 {
		return fmt.Errorf("%d of %d mutants were not found", missed, len(rules))
	}
	return nil
}

// find runs a mutant's test from the binaries in dir. The outcome's invariant is that test, if it has found the mutant.
func find(dir string, m overlay.Mutant) (o outcome) {
	test := func(mutant string) ([]byte, error) {
		cmd := exec.Command(filepath.Join(dir, filepath.Base(m.Package)+".test"),
			"-test.run=^"+m.Test+"$", "-test.failfast", "-test.timeout=3m")
		// The library rapid would save the mutant's failure in the source tree, and replay it in every later run.
		cmd.Dir, cmd.Env = m.Package, append(os.Environ(), overlay.MutantVariable+"="+mutant, "RAPID_NOFAILFILE=true")
		return cmd.CombinedOutput()
	}
	o.mutant = m.Name
	output, err := test("")
	if err != nil {
		o.Detail = fmt.Sprintf("%s FAILS without the mutant: %v\n%s", m.Test, err, output)
		return o
	}
	output, _ = test(m.Name)
	if bytes.Contains(output, []byte("--- FAIL: "+m.Test)) {
		o.Invariant, o.Detail = m.Test, "found by "+m.Test
	} else {
		o.Detail = fmt.Sprintf("NOT found by %s\n%.500s", m.Test, output)
	}
	return o
}
