package cli

import (
	"fmt"

	"amqpd/internal/terminal"
)

// overflowGuard watches the destination of a move that had room when the move began, so that the user was asked nothing. A second
// move, a publisher or a new policy may fill that queue meanwhile, and then each moved message would push out another.
type overflowGuard struct {
	*call
	destination string
	before      int64 // the messages that the queue had given up to its length limit when the move began
}

// newOverflowGuard returns nil if the queue's counts cannot be read.
func newOverflowGuard(c *call, destination string) *overflowGuard {
	drops := c.queueDrops(destination)
	if drops == nil {
		return nil
	}
	return &overflowGuard{c, destination, drops.Discarded.Pushed}
}

// check fails once the destination has given up messages to its length limit. g may be nil.
func (g *overflowGuard) check() error {
	if g == nil {
		return nil
	}
	drops := g.queueDrops(g.destination)
	if drops == nil || drops.Discarded.Pushed <= g.before {
		return nil
	}
	return fmt.Errorf("%q has reached its length limit during the move, and has given up its oldest %s",
		g.destination, terminal.Counted(drops.Discarded.Pushed-g.before, "message"))
}
