package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// differences lists the intended differences from RabbitMQ, with their reasons.
type differences struct {
	fields   map[string]string // reason by field name
	requests map[string]string // reason by request
	used     map[string]bool
}

// readDifferences reads lines "field NAMES: reason" and "request IDS: reason",
// with commas between the names.
func readDifferences(text string) (*differences, error) {
	d := &differences{fields: map[string]string{}, requests: map[string]string{}, used: map[string]bool{}}
	for i, line := range strings.Split(text, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		what, reason, ok := strings.Cut(line, ": ")
		kind, list, _ := strings.Cut(what, " ")
		into := map[string]map[string]string{"field": d.fields, "request": d.requests}[kind]
		if !ok || into == nil || reason == "" {
			return nil, fmt.Errorf("line %d: %q is not a difference", i+1, line)
		}
		for name := range strings.SplitSeq(list, ", ") {
			if into[name] != "" {
				return nil, fmt.Errorf("line %d: %s is defined twice", i+1, name)
			}
			into[name] = reason
		}
	}
	return d, nil
}

// unexpected returns the faults that are not intended differences.
func (d *differences) unexpected(faults []fault) []string {
	var list []string
	for _, f := range faults {
		if d.fields[f.field] == "" {
			list = append(list, f.text)
		} else {
			d.used[f.field] = true
		}
	}
	return list
}

// unused returns the listed differences that did not occur.
func (d *differences) unused() []string {
	var list []string
	for _, name := range slices.Concat(slices.Collect(maps.Keys(d.fields)), slices.Collect(maps.Keys(d.requests))) {
		if !d.used[name] {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}
