package cli

import (
	"fmt"
	"slices"
	"strings"

	"amqpd/internal/apitext"
	"amqpd/internal/terminal"
)

// mostWatched limits the destinations of a redrive that an overflowGuard watches, because each costs a request at every poll.
const mostWatched = 10

// overflowGuard watches the destinations of a transfer that had room when it began, so that the user was not asked about their
// length limits. A second transfer, a publisher or a new policy may fill such a queue meanwhile, and then each moved message
// would push out another. The zero value watches nothing.
type overflowGuard struct {
	before map[string]int64 // by queue: the messages that it had given up to its length limit when the transfer began
}

// watch begins to watch the destinations of a preview, unless the preview has warned of a length limit.
func (g *overflowGuard) watch(c *call, preview *transferPreview) {
	if slices.ContainsFunc(preview.Warnings, func(w string) bool { return strings.Contains(w, apitext.HoldsAtMost) }) {
		return
	}
	g.before = map[string]int64{}
	for _, d := range preview.Destinations[:min(len(preview.Destinations), mostWatched)] {
		if drops := c.queueDrops(d.Name); drops != nil && d.Kind == "queue" {
			g.before[d.Name] = drops.Discarded.Pushed
		}
	}
}

// check fails once a destination has given up messages to its length limit.
func (g *overflowGuard) check(c *call) error {
	for queue, before := range g.before {
		if drops := c.queueDrops(queue); drops != nil && drops.Discarded.Pushed > before {
			return fmt.Errorf("%q has reached its length limit during the move, and has given up its oldest %s",
				queue, terminal.Counted(drops.Discarded.Pushed-before, "message"))
		}
	}
	return nil
}
