package main

import (
	"io"
	"os"
	"strings"
	"testing"
)

func TestPass_ShowsOnlyFailures(t *testing.T) {
	var out strings.Builder
	p := newPass("quick", &out)
	p.follow(strings.NewReader(`{"Action":"build-output","Output":"syntax error\n"}
{"Action":"output","Package":"amqpd/a","Test":"Good","Output":"chatter\n"}
{"Action":"pass","Package":"amqpd/a","Test":"Good"}
{"Action":"output","Package":"amqpd/a","Test":"Bad","Output":"    a_test.go:7: got 1\n"}
{"Action":"output","Package":"amqpd/a","Test":"Bad","Output":"    node.go:9: the log:\n"}
{"Action":"fail","Package":"amqpd/a","Test":"Bad"}
{"Action":"fail","Package":"amqpd/a"}
{"Action":"output","Package":"amqpd/b","Test":"Hangs","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"amqpd/b"}
`))
	if err := p.summarize(); err != nil {
		t.Fatal(err)
	}
	const summary = "FAILED a.Bad\n    a_test.go:7: got 1\nFAILED b\nquick: 1 passed, 2 failed, 0 skipped"
	for _, want := range []string{"syntax error", "the log:", "test timed out", summary} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in:\n%s", want, &out)
		}
	}
	if strings.Contains(out.String(), "chatter") {
		t.Error("the output of a passing test is shown")
	}
}

func TestPass_WithoutTestsFails(t *testing.T) {
	if newPass("quick", io.Discard).summarize() == nil {
		t.Error("no error")
	}
}

func TestCheckSkips(t *testing.T) {
	const skip = "race\tskip\ta.TestOne\tneeds root\n"
	for name, c := range map[string]struct {
		record, list string
		ok           bool
	}{
		"not listed":          {skip, "", false},
		"listed":              {skip, "# why\na.TestOne\n", true},
		"a prefix is listed":  {skip, "# why\na.Test\n", false},
		"without a reason":    {skip, "# why\n\na.TestOne\n", false},
		"run in another pass": {"quick\tpass\ta.TestOne\t\n" + skip, "", true},
	} {
		if err := checkSkips(io.Discard, c.record, c.list); (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestStages_GoOnAndReportEveryFailure(t *testing.T) {
	times := t.TempDir() + "/times"
	t.Setenv(timesVariable, times)
	err := runStages(io.Discard, []string{"1", "0+2", "3"}, func(s *timing) error { return s.measure("sh", "-c", "exit "+s.name) })
	if err == nil || err.Error() != "FAILED stages: 1, 2, 3" {
		t.Errorf("the error is %v", err)
	}
	text, err := os.ReadFile(times)
	if err != nil || strings.Count(string(text), "stage\t") != 4 {
		t.Errorf("recorded %q: %v", text, err)
	}
}
