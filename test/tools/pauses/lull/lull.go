// Package lull holds the function that the code modified by [amqpd/test/tools/pauses] calls. Nothing else
// imports it.
package lull

import (
	"os"
	"runtime"
	"strconv"
	"sync/atomic"
	"time"
)

// SeedEnv is the environment variable that holds the seed of a run. The processes that a test starts
// inherit it.
const SeedEnv = "AMQPD_PAUSES_SEED"

// chances counts the calls of Sometimes, starting at the seed.
var chances atomic.Uint64

func init() {
	seed, _ := strconv.ParseUint(os.Getenv(SeedEnv), 10, 32)
	chances.Store(seed << 32)
}

// Sometimes pauses for 1 to 8 ms, with a probability of 1/oneIn.
func Sometimes(oneIn uint64) {
	// The finalizer of SplitMix64 turns the counter into a random number.
	n := chances.Add(1) * 0x9e3779b97f4a7c15
	n = (n ^ n>>30) * 0xbf58476d1ce4e5b9
	n = (n ^ n>>27) * 0x94d049bb133111eb
	n ^= n >> 31
	if n%oneIn != 0 {
		return
	}
	if time.Now().Year() < 2020 {
		// Inside a testing/synctest bubble, whose clock starts in 2000, a sleep would end as soon as
		// all goroutines block, and would shift the times that the test expects.
		for range 1000 {
			runtime.Gosched()
		}
		return
	}
	time.Sleep(time.Duration(1+n>>61) * time.Millisecond)
}
