package cli

import (
	"encoding/json"
	"fmt"

	"amqpd/internal/plumbing/terminal"
)

// nodePreview is the broker's answer to the question what an operation on a node would do to the queues.
type nodePreview struct {
	Counts        map[string]int64 // by effect
	Queues        []struct{ Vhost, Name, Effect, Reason string }
	LosesMajority bool     `json:"loses_majority"`
	HoldsAlone    []string `json:"holds_alone"`

	response json.RawMessage
}

// previewNode asks what an action would do. query begins with the action, and may have further parameters.
func (c *call) previewNode(name, query string) (*nodePreview, error) {
	p := new(nodePreview)
	response, err := c.fetch(path("nodes", name, "preview")+"?limit=5&action="+query, p)
	p.response = response
	return p, err
}

// sentences returns a sentence for each of the given effects that some queue has. The pairs are an effect and
// what it means, such as "will be deleted".
func (p *nodePreview) sentences(pairs ...[2]string) (sentences []string) {
	for _, pair := range pairs {
		effect, meaning := pair[0], pair[1]
		count := p.Counts[effect]
		if count == 0 {
			continue
		}
		var names []string
		for _, q := range p.Queues {
			if q.Effect == effect {
				names = append(names, qualified(q.Vhost, q.Name))
			}
		}
		sentences = append(sentences, fmt.Sprintf("%s %s: %s.", terminal.Counted(count, "queue"), meaning, listed(names, int(count))))
	}
	return sentences
}

// adviceToPromote says how to keep the queues that the removal of a dead node would delete.
func (p *nodePreview) adviceToPromote() []string {
	if p.Counts["deleted"] == 0 {
		return nil
	}
	var advice []string
	for _, q := range p.Queues {
		if q.Effect == "deleted" && q.Reason == "not_in_sync" {
			advice = append(advice, fmt.Sprintf("%s has replicas on other nodes, which are behind and would be deleted too.", qualified(q.Vhost, q.Name)))
		}
	}
	return append(advice, "Run \"amqpd queue promote QUEUE\" first. The queue then keeps its bindings, and the messages of its best remaining replica.")
}
