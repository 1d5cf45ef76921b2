package mgmt

import (
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/broker"
)

// pauseQueue returns the handler of PUT /api/queues/{vhost}/{queue}/pause or resume. It runs on the queue's leader if
// that is up, so that no delivery follows the response.
func pauseQueue(paused bool) handler {
	apply := func(c *call) error {
		q, a, err := c.queueAndAgent()
		if err != nil {
			return err
		}
		return c.done(a.PauseQueue(q.Name, paused))
	}
	return func(c *call) error {
		if q, err := c.queue(); err == nil {
			if n, _ := c.s.nodes.Named(c.s.nodes.NodeOf(q)); n.Running {
				return c.on(&n, apply)
			}
		}
		return apply(c)
	}
}

// maxChosen is the most messages of one request. The queue is locked meanwhile.
const maxChosen = 1000

var messageActions = []string{"delete", "commit", "rollback", "deliver"}

// messageActionInputs describes the body of postMessageAction.
var messageActionInputs = []input{
	{name: "action", kind: "string", doc: "What to do", choices: messageActions, required: true},
	{name: "positions", kind: "array", doc: "Up to 1000 positions of messages, from browse", required: true},
}

// postMessageAction handles POST /api/queues/{vhost}/{queue}/messages.
func postMessageAction(c *call) error {
	q, a, err := c.queueAndAgent()
	if err != nil {
		return err
	}
	b, action, err := c.action()
	if err != nil {
		return err
	}
	if !slices.Contains(messageActions, action) {
		return badRequest("Unknown action %.64q. Use %s.", action, strings.Join(messageActions, ", "))
	}
	if err := b.onlyKnows(messageActionInputs); err != nil {
		return err
	}
	positions, err := b.positions()
	if err != nil {
		return err
	}
	changed, err := a.ActOnPositions(q.Name, broker.MessageAction(action), positions)
	if err != nil {
		return readError(err)
	}
	var done, skipped []value
	for _, p := range positions {
		if slices.Contains(changed, p) {
			done = append(done, integer(p))
		} else {
			skipped = append(skipped, integer(p))
		}
	}
	return c.item(obj(m("done", list(done...)), m("skipped", list(skipped...))))
}

// positions returns the distinct positions of the body in ascending order.
func (b body) positions() ([]uint64, error) {
	texts, err := b.texts("positions")
	if err != nil {
		texts = nil // parsePositions explains what is expected
	}
	return parsePositions(texts)
}

// parsePositions returns the distinct positions among texts in ascending order.
func parsePositions(texts []string) (positions []uint64, err error) {
	if len(texts) == 0 || len(texts) > maxChosen {
		return nil, badRequest("positions must be a list of 1 to %d positions, as browse shows them.", maxChosen)
	}
	positions = make([]uint64, len(texts))
	for i, text := range texts {
		if positions[i], err = strconv.ParseUint(text, 10, 63); err != nil {
			return nil, badRequest("%.64q is not the position of a message.", text)
		}
	}
	slices.Sort(positions)
	return slices.Compact(positions), nil
}
