package wire

import (
	"testing"

	"amqpd/internal/plumbing/budget"
	"amqpd/internal/protocol"
)

// waitingClient is a Client that runs a function while it waits for memory.
type waitingClient func(granted <-chan struct{})

func (waitingClient) Progress() (int64, bool) { return 0, false }
func (waitingClient) Evict()                  {}
func (waitingClient) AwaitDisk()              {}

func (w waitingClient) AwaitMemory(granted <-chan struct{}) error {
	w(granted)
	return nil
}

func TestReleaseClaimDuringItsWaitDoesNotStrandTheReader(t *testing.T) {
	pool := budget.NewPool(func() int { return 0 })
	other := pool.NewClaim(waitingClient(nil))
	other.Grow(1)
	c, woken := ClientInput{Input: NewInput(ReadSmall)}, false
	c.owner = waitingClient(func(granted <-chan struct{}) {
		c.ReleaseClaim()
		other.Release()
		select {
		case <-granted:
			woken = true
		default:
		}
	})
	c.claim = pool.NewClaim(c.owner)
	err := c.PrepareRead(protocol.Progress{Held: claimFrom, Expected: claimFrom}, true)
	if err != nil || !woken || other.Grow(1) != nil {
		t.Errorf("%v, woken %t, %d bytes claimed", err, woken, c.claimed)
	}
}
