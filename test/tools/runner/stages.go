package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// stage is one run of a make target.
type stage struct {
	timing
	failed   bool
	failures []failure // the tests that have failed, as far as the stage has named them
	flaky    []failure // the tests that have failed, and have then passed their second run
}

// plan says how to run stages.
type plan struct {
	out        io.Writer
	command    func(stage string) []string
	secondRuns bool // see second_run.go
}

func makeCommand(target string) []string { return []string{"make", "--no-print-directory", target} }

// stopMark stands between two groups of stages. The groups after it run only if all before it have passed.
const stopMark = "then"

// run runs one group after another, and the stages of a group side by side. Its error names all that have failed.
func (p plan) run(groups []string) error {
	began := time.Now()
	var stages []*stage
	for _, group := range groups {
		if group == stopMark && failedStages(stages) != nil {
			fmt.Fprintln(p.out, "== The other stages are not run, because these checks must pass first.")
			break
		}
		if group == stopMark {
			continue
		}
		ended, err := p.runGroup(group)
		if err != nil {
			return err
		}
		stages = append(stages, ended...)
	}
	p.summarize(stages, time.Since(began))
	if names := failedStages(stages); names != nil {
		return fmt.Errorf("FAILED stages: %s", strings.Join(names, ", "))
	}
	return nil
}

// runGroup runs stages side by side, and then the second runs. Its error is one of the runner, not of a stage.
func (p plan) runGroup(group string) ([]*stage, error) {
	fmt.Fprintln(p.out, "==", group)
	names := strings.Split(group, "+")
	stages, errs := make([]*stage, len(names)), make([]error, len(names))
	var running sync.WaitGroup
	for i, name := range names {
		stages[i] = &stage{timing: timing{kind: "stage", name: name}}
		running.Go(func() { errs[i] = stages[i].run(p.command(name)) })
	}
	running.Wait()
	for _, s := range stages {
		if p.secondRuns {
			errs = append(errs, s.runAgain(p.out))
		}
	}
	return stages, errors.Join(errs...)
}

// run runs the stage's command, and collects the failures that the command has left.
func (s *stage) run(command []string) error {
	dir, err := os.MkdirTemp("", "amqpd-failures")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s.failed = s.measure(append([]string{"env", failuresVariable + "=" + dir}, command...)...) != nil
	s.failures, err = loadFailures(dir)
	return err
}

func failedStages(stages []*stage) (names []string) {
	for _, s := range stages {
		if s.failed {
			names = append(names, s.name)
		}
	}
	return names
}

// summarize prints the flaky and the failed tests, and a table of the stages.
func (p plan) summarize(stages []*stage, took time.Duration) {
	flaky := 0
	for _, s := range stages {
		printFailures(p.out, "FLAKY, with its first output:", s.flaky)
		printFailures(p.out, "FAILED", s.failures)
		flaky += len(s.flaky)
	}
	fmt.Fprintln(p.out)
	for _, s := range stages {
		outcome := "ok"
		switch {
		case s.failed:
			outcome = "FAILED"
		case len(s.flaky) > 0:
			outcome = "FLAKY"
		}
		fmt.Fprintf(p.out, "%-6s %-18s %5.0f s, %5.0f s of CPU time\n", outcome, s.name, s.wall, s.cpu)
	}
	fmt.Fprintf(p.out, "%d stages in %v\n", len(stages), took.Round(time.Second))
	if flaky > 0 {
		fmt.Fprintln(p.out, "The tests marked FLAKY above passed only in a second run. Each is a bug, in the test or in amqpd: find its cause.")
	}
}
