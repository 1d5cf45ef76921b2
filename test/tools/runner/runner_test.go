package main

import (
	"io"
	"strings"
	"testing"
)

// follow returns the pass and its output after the given events of go test.
func follow(t *testing.T, events string) (*pass, string) {
	t.Helper()
	var out strings.Builder
	p := newPass("quick", "make test TEST_SEED=7", &out)
	p.follow(strings.NewReader(events))
	if err := p.summarize(); err != nil {
		t.Fatal(err)
	}
	return p, out.String()
}

func TestPass_ShowsOnlyFailures(t *testing.T) {
	_, out := follow(t, `{"Action":"build-output","ImportPath":"amqpd/c","Output":"syntax error\n"}
{"Action":"output","Package":"amqpd/a","Test":"Good","Output":"chatter\n"}
{"Action":"pass","Package":"amqpd/a","Test":"Good"}
{"Action":"output","Package":"amqpd/a","Test":"Bad/case","Output":"    a_test.go:7: got 1\n"}
{"Action":"fail","Package":"amqpd/a","Test":"Bad/case"}
{"Action":"output","Package":"amqpd/a","Test":"Bad","Output":"    node.go:9: the log:\n"}
{"Action":"fail","Package":"amqpd/a","Test":"Bad"}
{"Action":"output","Package":"amqpd/a","Output":"FAIL\tamqpd/a\t1s\n"}
{"Action":"fail","Package":"amqpd/a"}
{"Action":"output","Package":"amqpd/b","Test":"Hangs","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"amqpd/b"}
{"Action":"fail","Package":"amqpd/c","FailedBuild":"amqpd/c"}
`)
	const end = `quick: 1 passed, 3 failed, 0 skipped

FAILED a.Bad
    a_test.go:7: got 1
    node.go:9: the log:
To repeat it: make test TEST_SEED=7 PKG=./a ONLY='^Bad$'

FAILED b
panic: test timed out
To repeat it: make test TEST_SEED=7 PKG=./b

FAILED c
syntax error
To repeat it: make test TEST_SEED=7 PKG=./c
`
	if !strings.HasSuffix(out, end) || strings.Contains(out, "chatter") {
		t.Errorf("the output is:\n%s", out)
	}
}

// A second run of the failed test would otherwise hide the panic, and the tests that have never run.
func TestPass_ReportsACrashBesideAFailedTest(t *testing.T) {
	p, out := follow(t, `{"Action":"fail","Package":"amqpd/a","Test":"Slow"}
{"Action":"output","Package":"amqpd/a","Test":"Other","Output":"panic: nil map\n"}
{"Action":"fail","Package":"amqpd/a"}
`)
	if len(p.failures) != 2 || whyNoSecondRun(p.failures) == "" {
		t.Errorf("the output is:\n%s", out)
	}
}

func TestExcerpt_KeepsTheMessageBeforeALongLog(t *testing.T) {
	f := failure{output: "    a_test.go:7: got 1\n    node.go:9: the log:\n" + strings.Repeat("        a line\n", 1000)}
	if got := f.excerpt(); !strings.HasPrefix(got, "    a_test.go:7: got 1\n") || strings.Count(got, "\n") > linesPerFailure {
		t.Errorf("the excerpt is:\n%s", got)
	}
}

func TestPass_WithoutTestsFails(t *testing.T) {
	if newPass("quick", "make test", io.Discard).summarize() == nil {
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
