// Package testseed gives every random test its seed, from the variable TEST_SEED. Only tests import it.
//
// `make test` and the gate fix that variable, so they replay known cases, and a rare old fault cannot fail an unrelated
// commit. `make test-all` draws the seed to search for new cases. A test binary that is run without the variable draws a
// seed too, and prints it.
//
// A seed repeats the random decisions of a test, but not the timing of its goroutines and processes.
package testseed

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
)

// Variable is the name of the environment variable that holds the seed.
const Variable = "TEST_SEED"

// Value returns the seed of this run. A test that plays several seeds counts upwards from it.
func Value() uint64 { return value() }

var value = sync.OnceValue(func() uint64 {
	text := os.Getenv(Variable)
	if text == "" {
		seed := uint64(rand.Uint32()) + 1
		fmt.Fprintf(os.Stderr, "%s=%d\n", Variable, seed)
		return seed
	}
	seed, err := Parse(text)
	if err != nil {
		panic(err)
	}
	return seed
})

// Parse reads the value of the variable. It refuses 0, for which the library rapid would draw a seed of its own.
func Parse(text string) (uint64, error) {
	seed, err := strconv.ParseUint(text, 10, 63)
	if err != nil || seed == 0 {
		return 0, fmt.Errorf("%s is %q, but must be a positive number", Variable, text)
	}
	return seed, nil
}

// New returns a generator that starts from the seed of this run. Several goroutines may share the generator.
func New() *rand.Rand { return rand.New(&lockedSource{}) }

// lockedSource reads the seed at its first use, so that a generator can be a package variable.
type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

// Uint64 implements rand.Source.
func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.source == nil {
		s.source = rand.NewPCG(Value(), 0)
	}
	return s.source.Uint64()
}
