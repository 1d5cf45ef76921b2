package preview

import (
	"fmt"
	"slices"

	"amqpd/internal/links/federation"
	"amqpd/internal/policy"
)

// StartedLinks returns sentences about the shovels and federation links that the change starts, with their sources and
// destinations. Such a link takes messages from its source at once, and the source may be another broker.
func (p *Preview) StartedLinks() []string {
	sentences := p.startedShovels()
	for _, vhost := range p.change.Vhosts {
		sentences = append(sentences, p.startedFederation(vhost)...)
	}
	return firstSentences(sentences, "link")
}

// startedFederation describes the new federation links of a virtual host. Objects with the same source share a sentence.
func (p *Preview) startedFederation(vhost string) (sentences []string) {
	c := &p.change
	if !slices.ContainsFunc(c.After.Policies(vhost), func(x policy.Policy) bool { return len(federation.Sources(c.After, &x)) > 0 }) {
		return nil
	}
	type key struct{ noun, upstream, place, remote string }
	var all grouping[key]
	add := func(o *object, was, is *policy.Policy) {
		running := federation.Sources(c.Before, was)
		for _, s := range federation.Sources(c.After, is) {
			if !slices.Contains(running, s) {
				isQueue := o.queue != nil
				all.add(key{either(isQueue, "queue", "exchange"), s.Upstream, s.Place, either(isQueue, s.Queue, s.Exchange)}, o)
			}
		}
	}
	for q := range c.After.Queues(vhost) {
		before, after := c.Queue(q)
		if after.Settings.Kind != policy.Stream {
			add(&object{queue: q}, before.Policy, after.Policy)
		}
	}
	for x := range c.After.Exchanges(vhost) {
		was, is := c.ExchangePolicy(x)
		if _, existed := c.Before.Exchange(vhost, x.Name); !existed {
			was = nil
		}
		if x.Name != "" && !x.Internal {
			add(&object{exchange: x}, was, is)
		}
	}
	for _, k := range all.keys {
		g := all.groups[k]
		source := either(k.remote == "", "of the same name", quoted(k.remote))
		text := fmt.Sprintf("The %s %s will get messages by federation from the %s %s in %s (upstream %s).",
			k.noun+either(g.size() == 1, "", "s"), g, k.noun, source, k.place, quoted(k.upstream))
		sentences = append(sentences, p.placed(vhost, text))
	}
	return sentences
}

// endedLinks returns warnings about the federation links that the change ends. Such a link deletes its queue on the other
// broker, where this broker cannot count the messages. Exchanges with the same upstream share a warning.
func (p *Preview) endedLinks() (warnings []string) {
	type key struct{ vhost, upstream string }
	var all grouping[key]
	c := &p.change
	for _, vhost := range c.Vhosts {
		for x := range c.Before.Exchanges(vhost) {
			was, is := c.ExchangePolicy(x)
			for _, upstream := range federation.DiscardedUpstreams(x, c.Before, c.After, was, is) {
				all.add(key{vhost, upstream}, &object{exchange: x})
			}
		}
	}
	for _, k := range all.keys {
		g := all.groups[k]
		one := g.size() == 1
		text := fmt.Sprintf("The federation %s %s will end, and delete %s on the upstream %q with any messages that wait there.",
			either(one, "link of the exchange", "links of the exchanges"), g, either(one, "its queue", "their queues"), k.upstream)
		warnings = append(warnings, p.placed(k.vhost, text))
	}
	return warnings
}
