package nodes

import "time"

// maxSkew is the largest difference between clocks that is not reported. It allows for the travel time of an answer.
const maxSkew = answerTimeout

// Skew returns how far the node's wall clock is ahead of its own timers, or else how far those are ahead of this
// node's. It returns 0 if both differences are small or unknown.
func (n *Node) Skew() time.Duration {
	for _, d := range []time.Duration{n.ClockStep, n.ahead} {
		if d.Abs() > maxSkew {
			return d.Round(time.Second)
		}
	}
	return 0
}
