package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"
)

// inParallel calls f for each item, on all workers, and returns the results as they come.
func inParallel[T any](items []T, f func(T) outcome) <-chan outcome {
	work, results := make(chan T, len(items)), make(chan outcome)
	for _, item := range items {
		work <- item
	}
	close(work)
	var running sync.WaitGroup
	for range max(*workers, 1) {
		running.Go(func() {
			for item := range work {
				results <- f(item)
			}
		})
	}
	go func() {
		running.Wait()
		close(results)
	}()
	return results
}

// examine executes a run, and repeats or shrinks it as the flags ask.
func examine(r run) outcome {
	o := r.execute()
	if *twice {
		if again := r.execute(); again.Digest != o.Digest {
			o.Invariant, o.Detail = "a seed repeats its run", fmt.Sprintf("the digests are %016x and %016x", o.Digest, again.Digest)
		}
	}
	if *shrinks && o.Invariant != "" {
		return shrink(o)
	}
	return o
}

// search executes all runs, and prints the violations and the totals.
func search(runs []run) error {
	var cpu, simulated time.Duration
	var done, failed, injected, confirmed int
	counts := map[string]int{}
	for o := range inParallel(runs, examine) {
		done++
		cpu += o.cpu
		simulated += o.Simulated
		injected += len(o.Steps)
		confirmed += o.Confirmed
		for event, n := range o.Events {
			counts[event] += n
		}
		if o.Invariant != "" {
			failed++
			fmt.Printf("FAILED seed %d, after %.0f s of CPU time: %s: %s\n    %s\n", o.seed, cpu.Seconds(), o.Invariant, o.Detail, o.command())
		}
		if done%50 == 0 || done == len(runs) {
			fmt.Printf("%d seeds: %d faults, %d confirmed messages, %v simulated in %.0f s of CPU time\n",
				done, injected, confirmed, simulated.Round(time.Second), cpu.Seconds())
		}
	}
	if *events {
		for _, event := range slices.Sorted(maps.Keys(counts)) {
			fmt.Printf("%8d %s\n", counts[event], event)
		}
	}
	fmt.Printf("sim: %d passed, %d failed\n", done-failed, failed)
	if failed > 0 {
		return errors.New("an invariant was violated")
	}
	return nil
}

// detectMutants executes the runs without each rule in turn, until one fails that passes with the rule.
func detectMutants(rules []string, runs []run) error {
	pattern, err := regexp.Compile(*mutants)
	if err != nil {
		return err
	}
	rules = slices.DeleteFunc(rules, func(rule string) bool { return !pattern.MatchString(rule) })
	detect := func(rule string) outcome {
		var cpu time.Duration
		for _, intact := range runs {
			mutated := intact
			mutated.mutant = rule
			o := mutated.execute()
			cpu += o.cpu
			if o.Invariant != "" && intact.execute().Invariant == "" {
				o.cpu = cpu
				return o
			}
		}
		return outcome{run: run{mutant: rule}, cpu: cpu}
	}
	missed := 0
	for o := range inParallel(rules, detect) {
		verdict := fmt.Sprintf("seed %d: %s", o.seed, o.Invariant)
		if o.Invariant == "" {
			verdict = "not detected"
			missed++
		}
		fmt.Printf("%-22s %5.1f s  %s\n", o.mutant, o.cpu.Seconds(), verdict)
	}
	if missed > 0 {
		return fmt.Errorf("%d of %d mutants were not detected", missed, len(rules))
	}
	return nil
}
