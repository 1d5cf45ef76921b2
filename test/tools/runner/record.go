package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

// The outcomes of a test, as go test names them.
const (
	passed  = "pass"
	failed  = "fail"
	skipped = "skip"
	retried = "retry" // ours, for a test that has needed another attempt
)

// result is a line of the record, where tabs separate the fields.
type result struct{ pass, outcome, test, reason string }

// appendRecord adds results to the record, if there is one.
func appendRecord(results []result) error {
	var text []byte
	for _, r := range results {
		text = fmt.Appendf(text, "%s\t%s\t%s\t%s\n", r.pass, r.outcome, r.test, r.reason)
	}
	return appendFile(os.Getenv(recordVariable), text)
}

// appendFile does nothing without a path. It writes once, because passes run side by side.
func appendFile(path string, text []byte) error {
	if path == "" {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}

func checkSkipFiles(recordPath string, listPaths []string) error {
	record, err := os.ReadFile(recordPath)
	if err != nil {
		return fmt.Errorf("%s: %w", recordVariable, err)
	}
	var lists []string
	for _, path := range listPaths {
		list, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		lists = append(lists, string(list))
	}
	err = checkSkips(os.Stdout, string(record), strings.Join(lists, "\n"))
	if err != nil {
		return fmt.Errorf("%s: %w", strings.Join(listPaths, ", "), err)
	}
	return nil
}

// checkSkips prints the tests of record that every pass has skipped. It returns an error if one matches
// no pattern of list.
func checkSkips(out io.Writer, record, list string) error {
	allowed, err := parseList(list)
	if err != nil {
		return err
	}
	reasons, ran := map[string]string{}, map[string]bool{}
	for line := range strings.Lines(record) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), "\t", 4)
		switch {
		case len(fields) < 4:
			return fmt.Errorf("the record has a malformed line: %q", line)
		case fields[1] == skipped:
			reasons[fields[2]] = fields[3]
		default:
			ran[fields[2]] = true
		}
	}
	var unlisted []string
	for _, test := range slices.Sorted(maps.Keys(reasons)) {
		if ran[test] {
			continue
		}
		fmt.Fprintf(out, "skipped %s: %s\n", test, reasons[test])
		if !slices.ContainsFunc(allowed, func(p *regexp.Regexp) bool { return p.MatchString(test) }) {
			unlisted = append(unlisted, test)
		}
	}
	if len(unlisted) > 0 {
		return fmt.Errorf("these tests were skipped, and are not listed:\nFAILED %s", strings.Join(unlisted, "\nFAILED "))
	}
	return nil
}

// parseList reads paragraphs of patterns, each of which begins with its reason as a comment.
func parseList(list string) ([]*regexp.Regexp, error) {
	var patterns []*regexp.Regexp
	explained := false
	for line := range strings.Lines(list) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			explained = line != ""
			continue
		}
		if !explained {
			return nil, fmt.Errorf("%s has no reason", line)
		}
		pattern, err := regexp.Compile("^(" + line + ")$")
		if err != nil {
			return nil, err
		}
		patterns = append(patterns, pattern)
	}
	return patterns, nil
}
