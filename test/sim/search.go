package main

import (
	"errors"
	"fmt"
	"maps"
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
