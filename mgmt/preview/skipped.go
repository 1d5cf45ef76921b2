package preview

import (
	"fmt"

	"amqpd/internal/cluster/meta"
)

// Skipped is the reason of a note about bindings that an import leaves out without an error, as RabbitMQ does.
const Skipped = "skipped"

// skippedBindingNotes returns the notes with the reason Skipped. Bindings with the same obstacle share a note.
func (p *Preview) skippedBindingNotes() (notes []Note) {
	type key struct{ vhost, why string }
	var keys []key
	bindings := map[key][]*meta.Binding{}
	for _, command := range p.change.Skipped {
		var b meta.Binding
		switch bind := command.(type) {
		case meta.Bind:
			b = bind.Binding
		case meta.BindLongKey:
			b = bind.Binding
		default:
			continue
		}
		k := key{b.Vhost, p.whySkipped(&b)}
		if k.why == "" {
			continue
		}
		if bindings[k] == nil {
			keys = append(keys, k)
		}
		bindings[k] = append(bindings[k], &b)
	}
	for _, k := range keys[:min(len(keys), maxSentences)] {
		first, more := bindings[k][0], len(bindings[k])-1
		text := fmt.Sprintf("The import skips the binding from %s to %s%s, because %s.",
			quoted(first.Source), quoted(first.Destination), either(more > 0, " and "+count(more)+" more", ""), k.why)
		notes = append(notes, Note{Reason: Skipped, Count: more + 1, Text: p.placed(k.vhost, text)})
	}
	if len(keys) > maxSentences {
		rest := 0
		for _, k := range keys[maxSentences:] {
			rest += len(bindings[k])
		}
		notes = append(notes, Note{Reason: Skipped, Count: rest, Text: "The import also skips " + Plural(rest, "other binding") + "."})
	}
	return notes
}

// whySkipped returns "" for the implicit binding of a queue to the default exchange, which exists without the import.
func (p *Preview) whySkipped(b *meta.Binding) string {
	_, hasSource := p.change.After.Exchange(b.Vhost, b.Source)
	_, hasDestination := p.change.After.Queue(b.Vhost, b.Destination)
	if b.DestinationType == "exchange" {
		_, hasDestination = p.change.After.Exchange(b.Vhost, b.Destination)
	}
	switch {
	case !hasSource && b.Source != "":
		return "the exchange " + quoted(b.Source) + " does not exist"
	case !hasDestination:
		return "the " + b.DestinationType + " " + quoted(b.Destination) + " does not exist"
	case b.Source == "" && b.DestinationType == "queue" && b.Key == b.Destination:
		return ""
	}
	return "the default exchange cannot be bound"
}
