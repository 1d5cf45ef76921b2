package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// failuresVariable names the directory in which a stage leaves a file for each of its failures. The first line of such a
// file is the name of the test, the second is the command that repeats the test, and the rest is the test's output.
// test/compat/clients/all writes these files too.
const failuresVariable = "TEST_FAILURES"

// failure is a test that has failed, with its subtests, or a package that has failed outside its tests.
type failure struct {
	name    string
	command string // a line for the shell
	output  string
}

// saveFailures writes the failures into dir. It does nothing without a directory.
func saveFailures(dir string, failures []failure) error {
	if dir == "" {
		return nil
	}
	for _, f := range failures {
		path := filepath.Join(dir, strings.ReplaceAll(f.name, "/", "-"))
		if err := os.WriteFile(path, []byte(f.name+"\n"+f.command+"\n"+f.output), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func loadFailures(dir string) ([]failure, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var failures []failure
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return nil, err
		}
		name, rest, _ := strings.Cut(string(text), "\n")
		command, output, _ := strings.Cut(rest, "\n")
		failures = append(failures, failure{name: name, command: command, output: output})
	}
	return failures, nil
}

// The summary shows only a part of a long output, because the whole output has been printed already.
const (
	linesPerMessage = 20 // a node's log and the stacks of all goroutines would hide the messages before them
	linesPerFailure = 100
	failuresShown   = 5 // the output of further failures is left out
)

// messageStart matches the first line of a test's message, of its outcome, and of a panic or a data race.
var messageStart = regexp.MustCompile(`^\s*(\w+\.go:\d+: |--- FAIL|panic: |fatal error: |WARNING: DATA RACE)`)

// excerpt returns the beginning of each message in the output, as far as they fit from the end.
func (f failure) excerpt() string {
	var kept []string
	inMessage := 0
	for line := range strings.Lines(f.output) {
		inMessage++
		if messageStart.MatchString(line) {
			inMessage = 1
		}
		switch {
		case inMessage <= linesPerMessage:
			kept = append(kept, strings.TrimSuffix(line, "\n")+"\n")
		case inMessage == linesPerMessage+1:
			kept = append(kept, "        [the rest of this text is above]\n")
		}
	}
	if extra := len(kept) - linesPerFailure; extra > 0 {
		kept = slices.Replace(kept, 0, extra, "[the beginning of this output is above]\n")
	}
	return strings.Join(kept, "")
}

// printFailures prints each failure under a label, with its output and the command that repeats it.
func printFailures(out io.Writer, label string, failures []failure) {
	for i, f := range failures {
		fmt.Fprintf(out, "\n%s %s\n", label, f.name)
		if i < failuresShown {
			fmt.Fprint(out, f.excerpt())
		}
		fmt.Fprintf(out, "To repeat it: %s\n", f.command)
	}
}
