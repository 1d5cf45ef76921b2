package main

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// stage is one run of a make target.
type stage struct {
	timing
	err error
}

func makeStage(t *timing) error { return t.measure("make", "--no-print-directory", t.name) }

// runStages runs one group after another, and the stages of a group side by side. Its error names all that have failed.
func runStages(out io.Writer, groups []string, run func(*timing) error) error {
	began := time.Now()
	var stages []*stage
	for _, group := range groups {
		fmt.Fprintln(out, "==", group)
		var running sync.WaitGroup
		for name := range strings.SplitSeq(group, "+") {
			s := &stage{timing: timing{kind: "stage", name: name}}
			stages = append(stages, s)
			running.Go(func() { s.err = run(&s.timing) })
		}
		running.Wait()
	}
	var failures []string
	for _, s := range stages {
		outcome := "ok"
		if s.err != nil {
			outcome = "FAILED"
			failures = append(failures, s.name)
		}
		fmt.Fprintf(out, "%-6s %-18s %5.0f s, %5.0f s of CPU time\n", outcome, s.name, s.wall, s.cpu)
	}
	fmt.Fprintf(out, "%d stages in %v\n", len(stages), time.Since(began).Round(time.Second))
	if len(failures) > 0 {
		return fmt.Errorf("FAILED stages: %s", strings.Join(failures, ", "))
	}
	return nil
}
