package main

import (
	"fmt"
	"io"
	"regexp"
)

// No test with real goroutines and timeouts can promise never to fail falsely. So in the gate, and only there, a failed test
// runs once more while nothing else runs. If it passes then, the gate passes and names the test as flaky, which is a bug to fix.

// mostSecondRuns is the number of failed tests in a stage above which chance no longer explains them.
const mostSecondRuns = 5

// certainFailures are the failures that prove a fault, however rarely they happen. A second run could only hide them.
var certainFailures = []struct {
	what   string
	output *regexp.Regexp
}{
	{"a data race", regexp.MustCompile(`WARNING: DATA RACE|race detected during execution`)},
	{"a panic", regexp.MustCompile(`(?m)^\s*(panic|fatal error): |^\s*goroutine \d+ .*\[running\]|\[rapid\] panic`)},
	// The ledgers use these words. They count only in the first line of a test's message, because the log of a node uses them too.
	{"a lost or invented message", regexp.MustCompile(`(?m)^(\s*\w+\.go:\d+:|FAIL|not ok) .*\b(lost|missing|lacks|invented|resurrected|torn)\b`)},
	{"a failure of the whole package", regexp.MustCompile(`(?m)^FAIL\t`)},
}

// whyNoSecondRun returns the reason for which the failures of a stage stand, or "" if they deserve a second run.
func whyNoSecondRun(failures []failure) string {
	if len(failures) > mostSecondRuns {
		return fmt.Sprintf("%d tests have failed", len(failures))
	}
	for _, f := range failures {
		for _, certain := range certainFailures {
			if certain.output.MatchString(f.output) {
				return fmt.Sprintf("the output of %s suggests %s", f.name, certain.what)
			}
		}
	}
	return ""
}

// runAgain gives the failed tests of a stage their second run. If all of them pass, the stage has passed.
func (s *stage) runAgain(out io.Writer) error {
	if len(s.failures) == 0 { // the stage has passed, or has failed outside any test
		return nil
	}
	if why := whyNoSecondRun(s.failures); why != "" {
		fmt.Fprintf(out, "== %s gets no second run: %s\n", s.name, why)
		return nil
	}
	var retries []result
	var failedTwice []failure
	for _, f := range s.failures {
		fmt.Fprintf(out, "== %s runs once more, alone\n", f.name)
		again := timing{kind: "second run", pass: s.name, name: f.name}
		if again.measure("sh", "-c", f.command) != nil {
			failedTwice = append(failedTwice, f)
			continue
		}
		s.flaky = append(s.flaky, f)
		retries = append(retries, result{pass: s.name, outcome: retried, test: f.name, reason: "it passed only in its second run"})
	}
	s.failures = failedTwice
	s.failed = len(failedTwice) > 0
	return appendRecord(retries)
}
