package socket

import (
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

// On one processor, a reader runs within a few turns of its input, and not after the thousands that fit into 10 ms.
// Single inputs may take longer: another thread of the runtime can fetch the event, and then wait for a busy CPU.
func TestYield_LetsAReaderRun(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	var read atomic.Int64
	go func() {
		for _, err := r.Read(make([]byte, 1)); err == nil; _, err = r.Read(make([]byte, 1)) {
			read.Add(1)
		}
	}()
	const inputs = 100
	turns := make([]int, inputs)
	for i := range int64(inputs) {
		for w.Write([]byte{0}); read.Load() == i; turns[i]++ {
			Yield()
		}
	}
	slices.Sort(turns)
	if turns[inputs*9/10] > 10 {
		t.Errorf("the inputs took these turns: %v", turns)
	}
}

func TestYield_ReturnsForAllCallers(t *testing.T) {
	var callers sync.WaitGroup
	for range 16 {
		callers.Go(func() {
			for range 200 {
				Yield()
			}
		})
	}
	callers.Wait()
	if theTurnstile().written {
		t.Error("a token is left in the pipe")
	}
}

func TestYield_GivesUpOnALongLine(t *testing.T) {
	yielding <- struct{}{}
	Yield()
	select {
	case <-yielding:
	default:
		t.Error("it has released the turnstile of another caller")
	}
}
