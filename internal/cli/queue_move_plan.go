package cli

import (
	"fmt"
	"net/http"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/terminal"
)

// transferPreview is the broker's answer to the question what a transfer would do.
type transferPreview struct {
	Messages, Failing, Unexamined int64
	Destinations                  []transferDestination
	DestinationCount              int    `json:"destination_count"`
	LastPosition                  uint64 `json:"last_position"`
	Warnings, Notes               []string
}

type transferDestination struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Messages int64  `json:"messages"`
}

// plan asks the broker what a transfer would do.
func (m *queueMove) plan(c *call, source *queue, request transferRequest) (plan, error) {
	var preview transferPreview
	err := c.do(http.MethodPost, path("preview", "queues", c.vhost, source.Name, "transfers"), request, &preview)
	if err != nil {
		return plan{}, err
	}
	p := plan{question: "Move the messages?", losses: preview.Warnings, preview: preview.object(source.Name, request)}
	if m.dryRun || len(p.losses) > 0 {
		p.effects = append(preview.describe(source.Name), preview.Notes...)
	}
	return p, nil
}

// object returns what --dry-run --json prints.
func (p *transferPreview) object(source string, request transferRequest) object {
	return object{
		"queue": source, "messages": p.Messages, "failing": p.Failing, "unexamined": p.Unexamined, "transfer": request,
		"destinations": append([]transferDestination{}, p.Destinations...),
		"warnings":     append([]string{}, p.Warnings...), "notes": append([]string{}, p.Notes...),
	}
}

// lacksRoute reports whether a request has failed because the broker does not know the route.
func lacksRoute(err error) bool {
	return nodeclient.HasStatus(err, http.StatusMethodNotAllowed) || (nodeclient.HasStatus(err, http.StatusNotFound) && !refusedWith(err, "NOT_FOUND"))
}

// describe returns the lines that say how many messages would go where.
func (p *transferPreview) describe(source string) []string {
	amount := terminal.Counted(p.Messages, "message")
	switch {
	case p.Unexamined > 0 && p.Destinations == nil:
		amount = "Up to " + amount
	case p.Unexamined > 0:
		amount = "At least " + amount
	}
	first := fmt.Sprintf("%s would move from %q", amount, source)
	switch len(p.Destinations) {
	case 0:
		return []string{first + "."}
	case 1:
		return []string{first + " to " + p.Destinations[0].String() + "."}
	}
	lines := []string{first + ":"}
	for _, d := range p.Destinations {
		lines = append(lines, fmt.Sprintf("  %s to %s", terminal.Number(d.Messages), d))
	}
	if rest := p.DestinationCount - len(p.Destinations); rest > 0 {
		lines = append(lines, "  and to "+terminal.Counted(int64(rest), "more queue"))
	}
	return lines
}

// String names the destination.
func (d transferDestination) String() string {
	if d.Kind == "exchange" {
		return fmt.Sprintf("the delayed exchange %q", d.Name)
	}
	return fmt.Sprintf("%q", d.Name)
}
