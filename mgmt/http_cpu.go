package mgmt

// A list or a preview of thousands of queues computes for tens of milliseconds. Go schedules goroutines fairly, so a few
// clients that repeat such requests would make every publisher of the node wait behind them. Costly requests therefore
// take turns on half of the CPUs (Server.costly). A request that is cheap never waits for a turn.

// costlyRows is the length of a list from which filtering, sorting and encoding it needs a turn.
const costlyRows = 200

// takeTurn waits until the request may do costly work, and keeps the turn until endTurn. It fails if the client has left.
func (c *call) takeTurn() error {
	if c.hasTurn || c.isLive {
		return nil
	}
	err := c.s.costly.Enter(func() bool { return c.r.Context().Err() == nil })
	c.hasTurn = err == nil
	if err != nil {
		return errClientLeft
	}
	return nil
}

var errClientLeft = badRequest("the client left while its request waited for a turn")

// takeTurnFor is takeTurn for work on a list of n rows.
func (c *call) takeTurnFor(n int) error {
	if n < costlyRows {
		return nil
	}
	return c.takeTurn()
}

// resumeTurn is takeTurn for work that has begun and cannot be abandoned.
func (c *call) resumeTurn() {
	if !c.hasTurn && !c.isLive {
		c.hasTurn = c.s.costly.Enter(func() bool { return true }) == nil
	}
}

// endTurn lets the next costly request run. A request calls it before it waits for its client or for another node. It
// reports whether the request had a turn.
func (c *call) endTurn() (had bool) {
	had, c.hasTurn = c.hasTurn, false
	if had {
		c.s.costly.Leave()
	}
	return had
}
