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
}

// pass follows one run of go test.
type pass struct {
	name     string
	out      io.Writer
	began    time.Time
	silence  *time.Timer
	running  map[string]map[string][]string // output lines by package and unfinished test; "" is the package itself
	results  []result
	times    []timing
	failures []string
	causes   map[string]string // by failed test
}

func newPass(name string, out io.Writer) *pass {
	return &pass{
		name: name, out: out, began: time.Now(), silence: time.NewTimer(maxSilence),
		running: map[string]map[string][]string{}, causes: map[string]string{},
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
		p.failures = append(p.failures, r.test)
		p.causes[r.test] = lastMessages(output)
		fmt.Fprint(p.out, strings.Join(output, ""))
	case e.Action == skipped && len(output) > 1: // the last line is "--- SKIP"
		r.reason = strings.TrimSpace(output[len(output)-2])
	}
	p.results = append(p.results, r)
	p.times = append(p.times, timing{kind: "test", pass: p.name, name: r.test, wall: e.Elapsed})
}

// message matches the first line of a test's message, unless that only introduces a text such as a node's log.
var message = regexp.MustCompile(`^ +\w+\.go:\d+: .*[^:\n]\n`)

// lastMessages returns the lines of a test's output that most likely say why it failed.
func lastMessages(output []string) string {
	lines := slices.DeleteFunc(slices.Clone(output), func(line string) bool { return !message.MatchString(line) })
	return strings.Join(lines[max(len(lines)-3, 0):], "")
}

func (p *pass) endPackage(e event) {
	unfinished := p.running[e.Package]
	delete(p.running, e.Package)
	switch e.Action {
	case passed:
		p.progress("ok   %s (%.1f s)", e.Package, e.Elapsed)
	case failed:
		// A panic or a timeout is the output of a test that never ends.
		for _, test := range slices.Sorted(maps.Keys(unfinished)) {
			fmt.Fprint(p.out, strings.Join(unfinished[test], ""))
		}
		if !slices.ContainsFunc(p.failures, func(test string) bool { return strings.HasPrefix(test, e.Package+".") }) {
			p.failures = append(p.failures, e.Package)
		}
		p.progress("FAIL %s (%.1f s)", e.Package, e.Elapsed)
	}
}

// summarize prints the failures and the totals. It returns an error if the pass has found no test.
func (p *pass) summarize() error {
	count := map[string]int{}
	for _, r := range p.results {
		count[r.outcome]++
	}
	for _, test := range p.failures {
		fmt.Fprintf(p.out, "FAILED %s\n%s", test, p.causes[test])
	}
	fmt.Fprintf(p.out, "%s: %d passed, %d failed, %d skipped\n", p.name, count[passed], len(p.failures), count[skipped])
	if len(p.results) == 0 {
		return errors.New("no test was run")
	}
	return nil
}
