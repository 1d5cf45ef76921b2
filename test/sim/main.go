// Command sim runs whole clusters with clients on a simulated network, disks and clocks, and injects random faults.
// A seed determines its run. docs/internals/simulation.md explains it.
//
//	go run ./test/sim -seeds 1-200        search
//	go run ./test/sim -seeds 7 -log       replay one run, with the logs of all nodes
//	go run ./test/sim -seeds 7 -shrink    find fewer faults and flows that break the same invariant
package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"amqpd/test/sim/overlay"
)

var (
	seeds   = flag.String("seeds", "1-20", "a seed or a range of seeds, or a list of those")
	steps   = flag.String("steps", "", "inject only the faults with these numbers, such as 3,7")
	flows   = flag.String("flows", "", "run these flows instead of those that the seed selects")
	faults  = flag.String("faults", "", "choose among these faults instead of those that the seed selects")
	nodes   = flag.String("nodes", "", "run 1, 2, 3 or 5 nodes instead of the number that the seed selects")
	narrow  = flag.Bool("narrow", false, "give each odd seed only two flows and three kinds of faults")
	log     = flag.Bool("log", false, "print the faults, the clients' connections and the logs of all nodes")
	follow  = flag.String("follow", "", "with -log, also print each step of this flow's messages")
	stacks  = flag.Bool("stacks", false, "with -log, print all goroutines at a violation")
	shrinks = flag.Bool("shrink", false, "reduce the faults and flows of each failing seed")
	twice   = flag.Bool("twice", false, "run each seed twice, and fail if the runs differ")
	events  = flag.Bool("events", false, "count each kind of fault and log message, to show what the seeds reach")
	mutants = flag.String("mutants", "", "remove each rule whose name matches this pattern; one of the seeds must fail")
	finders = flag.String("finders", "", "like -mutants, but run the ordinary test that each mutant names instead of seeds")
	without = flag.String("without", "", "remove this one rule, to replay or shrink the failure of a mutant")
	builds  = flag.Bool("build", false, "only compile the simulator and its mutants")
	workers = flag.Int("workers", runtime.GOMAXPROCS(0), "seeds that run at a time")
)

// binary is the simulator. It stays between calls, so that go links it only after a change.
const binary = "bin/sim.test"

func main() {
	flag.Parse()
	if err := simulate(); err != nil {
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

func simulate() error {
	goroot, module, err := enterModule()
	if err != nil {
		return err
	}
	if *finders != "" {
		return runFinders(module)
	}
	runs, err := parseSeeds(*seeds)
	if err != nil {
		return err
	}
	rules, err := build(goroot, module)
	if err != nil || *builds {
		return err
	}
	if *without != "" && !slices.ContainsFunc(rules, func(m overlay.Mutant) bool { return m.Name == *without }) {
		return fmt.Errorf("-without: there is no mutant %q", *without)
	}
	if *mutants != "" {
		return detectMutants(rules, runs)
	}
	return search(runs)
}

func parseSeeds(list string) (runs []run, err error) {
	for item := range strings.SplitSeq(list, ",") {
		from, to, _ := strings.Cut(item, "-")
		first, errFirst := strconv.Atoi(from)
		last, errLast := strconv.Atoi(cmp.Or(to, from))
		if errFirst != nil || errLast != nil || last < first {
			return nil, fmt.Errorf("-seeds: %q is neither a number nor a range", item)
		}
		for seed := first; seed <= last; seed++ {
			runs = append(runs, run{seed: seed, steps: *steps, flows: *flows, faults: *faults, mutant: *without})
		}
	}
	return runs, nil
}

// enterModule changes to the module's directory, and returns that of Go too.
func enterModule() (goroot, module string, err error) {
	env, err := exec.Command("go", "env", "GOROOT", "GOMOD").Output()
	if err != nil {
		return "", "", err
	}
	goroot, gomod, _ := strings.Cut(strings.TrimSpace(string(env)), "\n")
	module = filepath.Dir(gomod)
	return goroot, module, os.Chdir(module)
}

// build compiles the simulator with all mutants, and returns those.
func build(goroot, module string) (rules []overlay.Mutant, err error) {
	o, err := overlay.New(goroot, module)
	if err != nil {
		return nil, err
	}
	rules, err = o.AddMutants()
	if err != nil {
		return nil, err
	}
	return rules, compile(o, []string{"CGO_ENABLED=0"}, "-tags=sim", "-o", binary, "./test/sim/world")
}

// compile runs go test -c with an overlay, and with env added to the environment.
func compile(o *overlay.Overlay, env []string, args ...string) error {
	dir, err := os.MkdirTemp("", "amqpd-overlay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	list, err := o.Write(dir)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", append([]string{"test", "-c", "-vet=off", "-overlay", list}, args...)...)
	cmd.Env = slices.Concat(os.Environ(), env, []string{"GOGC=400"})
	cmd.Stderr = os.Stderr
	err = cmd.Run()
	if err != nil {
		return fmt.Errorf("compile: %w", err)
	}
	return nil
}
