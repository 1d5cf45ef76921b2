package preview

import (
	"fmt"

	"amqpd/internal/policy"
)

// InUse is the reason of a note about the queues and exchanges whose settings name an exchange that is being deleted. The
// warnings have only the routes that work now. These notes also cover an exchange that is still waiting for its bindings.
const InUse = "in_use"

// inUseNotes returns the notes with the reason InUse.
func (p *Preview) inUseNotes() (notes []Note) {
	c := &p.change
	deleted := c.DeletedExchange
	if deleted == nil {
		return nil
	}
	var byRole grouping[string]
	for q := range c.After.Queues(deleted.Vhost) {
		_, after := c.Queue(q)
		if after.Settings.DeadLetter && after.Settings.DeadLetterExchange == deleted.Name {
			byRole.add("dead-letter", &object{queue: q})
		}
	}
	for x := range c.After.Exchanges(deleted.Vhost) {
		_, applies := c.ExchangePolicy(x)
		settings := policy.ResolveExchange(x.Arguments, applies)
		if settings.HasAlternate && settings.AlternateExchange == deleted.Name {
			byRole.add("alternate", &object{exchange: x})
		}
	}
	for _, role := range byRole.keys {
		g := byRole.groups[role]
		notes = append(notes, Note{Reason: InUse, Count: g.size(), Text: fmt.Sprintf("%s is the %s exchange of %s.", quoted(deleted.Name), role, g)})
	}
	return notes
}
