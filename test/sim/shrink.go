package main

import (
	"slices"
	"strconv"
	"strings"
)

// shrink returns a run with fewer faults and flows that violates the same invariant.
func shrink(smallest outcome) outcome {
	fails := func(steps, flows string) bool {
		r := smallest.run
		r.steps, r.flows = steps, flows
		o := r.execute()
		if o.Invariant != smallest.Invariant {
			return false
		}
		smallest = o
		return true
	}
	var numbers []string
	for _, step := range smallest.Steps {
		numbers = append(numbers, strconv.Itoa(step))
	}
	reduce(numbers, func(kept string) bool { return fails(kept, smallest.flows) })
	reduce(smallest.Flows, func(kept string) bool { return fails(smallest.steps, kept) })
	return smallest
}

// reduce drops ever smaller parts of items, wherever the list of the rest still fails. It keeps at least one.
func reduce(items []string, fails func(list string) bool) {
	for size := len(items) / 2; size > 0; size /= 2 {
		for at := 0; at < len(items); {
			rest := slices.Concat(items[:at], items[min(at+size, len(items)):])
			if len(rest) > 0 && fails(strings.Join(rest, ",")) {
				items = rest
			} else {
				at += size
			}
		}
	}
}
