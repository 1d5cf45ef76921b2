package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// runScripts runs stages that are shell scripts, and returns the output, the record and the durations.
func runScripts(t *testing.T, secondRuns bool, scripts map[string]string, groups ...string) (out, record, times string, err error) {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv(recordVariable, filepath.Join(dir, "record"))
	t.Setenv(timesVariable, filepath.Join(dir, "times"))
	var printed strings.Builder
	command := func(name string) []string { return []string{"sh", "-c", scripts[name]} }
	err = plan{out: &printed, command: command, secondRuns: secondRuns}.run(groups)
	recordText, _ := os.ReadFile("record")
	timesText, _ := os.ReadFile("times")
	return printed.String(), string(recordText), string(timesText), err
}

// failing returns the script of a stage in which one test fails with that output, and is repeated by that command.
func failing(output, command string) string {
	return fmt.Sprintf(`printf '%%s\n' a.TestOne '%s' '%s' >"$%s/one"; exit 1`, command, output, failuresVariable)
}

var exits = map[string]string{"good": "exit 0", "bad": "exit 1", "worse": "exit 2"}

func TestStages_GoOnAndReportEveryFailure(t *testing.T) {
	_, _, times, err := runScripts(t, false, exits, "bad", "good+worse", "bad")
	if err == nil || err.Error() != "FAILED stages: bad, worse, bad" || strings.Count(times, "stage\t") != 4 {
		t.Errorf("the error is %v, after %q", err, times)
	}
}

func TestStages_StopAtTheMark(t *testing.T) {
	for first, want := range map[string]string{"good": "FAILED stages: worse", "bad": "FAILED stages: bad"} {
		if _, _, _, err := runScripts(t, true, exits, first, stopMark, "worse"); err == nil || err.Error() != want {
			t.Errorf("after %s the error is %v", first, err)
		}
	}
}

// The second run passes only if the stage beside the failed one has ended.
func TestGate_RunsAFailedTestAgainAloneAndNamesIt(t *testing.T) {
	scripts := map[string]string{
		"flaky":  "touch failing; " + failing("    a_test.go:7: timed out", "test -e ended"),
		"beside": "until [ -e failing ]; do sleep 0.01; done; sleep 0.2; touch ended",
	}
	out, record, _, err := runScripts(t, true, scripts, "flaky+beside")
	if err != nil || !strings.Contains(out, "a.TestOne\n    a_test.go:7: timed out\n") || !strings.Contains(out, "FLAKY  flaky") {
		t.Errorf("the error is %v, after:\n%s", err, out)
	}
	if !strings.HasPrefix(record, "flaky\tretry\ta.TestOne\t") {
		t.Errorf("the record is %q", record)
	}
}

func TestGate_FailuresThatStand(t *testing.T) {
	for name, c := range map[string]struct {
		output, again string
		outsideGate   bool
	}{
		"it fails again":     {output: "    a_test.go:7: timed out", again: "false"},
		"outside the gate":   {output: "    a_test.go:7: timed out", again: "true", outsideGate: true},
		"a data race":        {output: "WARNING: DATA RACE", again: "true"},
		"a panic":            {output: "panic: nil map", again: "true"},
		"a panic of a node":  {output: "    node.go:86: the log:\n        panic: nil map", again: "true"},
		"a lost message":     {output: "    ledger.go:173: lost: q/1/7", again: "true"},
		"an invented one":    {output: "    ledger_test.go:138: invented: 7 was never published", again: "true"},
		"a client lost one":  {output: "FAIL 3 messages are missing", again: "true"},
		"the package failed": {output: "FAIL\tamqpd/a [build failed]", again: "true"},
	} {
		t.Run(name, func(t *testing.T) {
			out, record, _, err := runScripts(t, !c.outsideGate, map[string]string{"s": failing(c.output, c.again)}, "s")
			if err == nil || record != "" || !strings.Contains(out, "FAILED a.TestOne\n"+c.output) {
				t.Errorf("the error is %v, after:\n%s", err, out)
			}
		})
	}
}

func TestWhyNoSecondRun(t *testing.T) {
	inLog := failure{output: "    a_test.go:7: timed out\n    node.go:86: the log:\n        level=WARN msg=\"the connection was lost\"\n"}
	if why := whyNoSecondRun([]failure{inLog}); why != "" {
		t.Errorf("a word in the log of a node counts: %s", why)
	}
	if whyNoSecondRun(make([]failure, mostSecondRuns+1)) == "" {
		t.Error("any number of failures gets a second run")
	}
}
