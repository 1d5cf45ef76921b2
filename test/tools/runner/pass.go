package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// maxSilence is how long a pass prints nothing before it says what it is waiting for.
const maxSilence = 20 * time.Second

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
	ImportPath, FailedBuild       string  // what the compiler's output is about; what has failed to compile for Package
}

// pass follows one run of go test.
type pass struct {
	name     string
	command  string // repeats the whole pass
	out      io.Writer
	began    time.Time
	silence  *time.Timer
	running  map[string]map[string][]string // output lines by package and unfinished test; "" is the package itself
	results  []result
	times    []timing
	failures []failure
	builds   map[string][]string // the compiler's output by import path
}

func newPass(name, command string, out io.Writer) *pass {
	return &pass{
		name: name, command: command, out: out, began: time.Now(), silence: time.NewTimer(maxSilence),
		running: map[string]map[string][]string{}, builds: map[string][]string{},
	}
}

// follow handles the output of go test -json until it ends.
func (p *pass) follow(output io.Reader) {
	lines := make(chan []byte)
	go func() {
		defer close(lines)
		r := bufio.NewReader(output)
		for {
			line, err := r.ReadBytes('\n')
			lines <- line
			if err != nil {
				return
			}
		}
	}()
	for {
		select {
		case line, more := <-lines:
			if !more {
				return
			}
			p.handle(line)
		case <-p.silence.C:
			if len(p.running) == 0 {
				p.progress("compiling")
				continue
			}
			p.progress("running %s", strings.Join(slices.Sorted(maps.Keys(p.running)), ", "))
		}
	}
}

func (p *pass) progress(format string, args ...any) {
	seconds := int(time.Since(p.began).Seconds())
	fmt.Fprintf(p.out, "[%s %d:%02d] %s\n", p.name, seconds/60, seconds%60, fmt.Sprintf(format, args...))
	p.silence.Reset(maxSilence)
}

func (p *pass) handle(line []byte) {
	var e event
	if err := json.Unmarshal(line, &e); err != nil {
		e = event{Output: string(line)}
	}
	if e.Package == "" { // such as a compiler error
		fmt.Fprint(p.out, e.Output)
		if e.ImportPath != "" {
			p.builds[e.ImportPath] = append(p.builds[e.ImportPath], e.Output)
		}
		return
	}
	e.Package = strings.TrimPrefix(e.Package, "amqpd/")
	if p.running[e.Package] == nil {
		p.running[e.Package] = map[string][]string{}
	}
	switch e.Action {
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			p.running[e.Package][e.Test] = append(p.running[e.Package][e.Test], e.Output)
		}
	case passed, failed, skipped:
		if e.Test == "" {
			p.endPackage(e)
		} else {
			p.endTest(e)
		}
	}
}

func (p *pass) endTest(e event) {
	output := p.running[e.Package][e.Test]
	delete(p.running[e.Package], e.Test)
	r := result{pass: p.name, outcome: e.Action, test: e.Package + "." + e.Test}
	switch {
	case e.Action == failed:
		top, _, _ := strings.Cut(e.Test, "/")
		p.fail(e.Package+"."+top, fmt.Sprintf("%s PKG=./%s ONLY='^%s$'", p.command, e.Package, top), output)
	case e.Action == skipped && len(output) > 1: // the last line is "--- SKIP"
		r.reason = strings.TrimSpace(output[len(output)-2])
	}
	p.results = append(p.results, r)
	p.times = append(p.times, timing{kind: "test", pass: p.name, name: r.test, wall: e.Elapsed})
}

// fail prints the output of a failure, and keeps it for the summary. A test and its subtests are one failure.
func (p *pass) fail(name, command string, output []string) {
	text := strings.Join(output, "")
	fmt.Fprint(p.out, text)
	i := slices.IndexFunc(p.failures, func(f failure) bool { return f.name == name })
	if i < 0 {
		i = len(p.failures)
		p.failures = append(p.failures, failure{name: name, command: command})
	}
	p.failures[i].output += text
}

// isCrash matches a line with which a test binary reports a data race, or ends before all its tests have run.
var isCrash = regexp.MustCompile(`^(panic: |fatal error: |WARNING: DATA RACE|signal: |exit status ([2-9]|\d\d))`).MatchString

func (p *pass) endPackage(e event) {
	unfinished := p.running[e.Package]
	delete(p.running, e.Package)
	switch e.Action {
	case passed:
		p.progress("ok   %s (%.1f s)", e.Package, e.Elapsed)
	case failed:
		// A panic in another goroutine, or a timeout, is the output of a test that never ends.
		output := slices.Clone(p.builds[e.FailedBuild])
		for _, test := range slices.Sorted(maps.Keys(unfinished)) {
			output = append(output, unfinished[test]...)
		}
		hasFailedTest := slices.ContainsFunc(p.failures, func(f failure) bool { return strings.HasPrefix(f.name, e.Package+".") })
		if !hasFailedTest || slices.ContainsFunc(output, isCrash) {
			p.fail(e.Package, fmt.Sprintf("%s PKG=./%s", p.command, e.Package), output)
		}
		p.progress("FAIL %s (%.1f s)", e.Package, e.Elapsed)
	}
}

// summarize prints the totals, and then the failures. It returns an error if the pass has found nothing to run.
func (p *pass) summarize() error {
	count := map[string]int{}
	for _, r := range p.results {
		count[r.outcome]++
	}
	fmt.Fprintf(p.out, "%s: %d passed, %d failed, %d skipped\n", p.name, count[passed], len(p.failures), count[skipped])
	printFailures(p.out, "FAILED", p.failures)
	if len(p.results)+len(p.failures) == 0 {
		return errors.New("no test was run")
	}
	return nil
}
