package preview

import (
	"fmt"
	"slices"

	"amqpd/internal/amqpclient"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/links/federation"
	"amqpd/internal/links/shovel"
)

// UsedByLink is the reason of a note about a shovel or a federation link that depends on the exchange or the virtual host that
// is being deleted. The link may belong to any virtual host.
const UsedByLink = "used_by_link"

// linkNouns has the words for the parameters that define links, by component.
var linkNouns = map[string]string{shovel.Kind: "shovel", "federation-upstream": "federation upstream"}

// linkNotes returns the notes with the reason UsedByLink.
func (p *Preview) linkNotes() (notes []Note) {
	c := &p.change
	if c.DeletedExchange == nil && c.DeletedVhost == "" {
		return nil
	}
	var sentences []string
	for vhost := range c.Before.Vhosts() {
		for link := range c.Before.Parameters(vhost.Name) {
			if text := p.dependenceOf(link); text != "" {
				sentences = append(sentences, text)
			}
		}
	}
	for _, text := range firstSentences(slices.Compact(sentences), "link") {
		notes = append(notes, Note{Reason: UsedByLink, Count: 1, Text: text})
	}
	return notes
}

// dependenceOf says how the link of a parameter depends on what is being deleted, or returns "".
func (p *Preview) dependenceOf(link *meta.Parameter) string {
	x, vhost := p.change.DeletedExchange, p.change.DeletedVhost
	switch {
	case linkNouns[link.Component] == "":
		return ""
	case x != nil:
		return p.useOfExchange(link, x)
	case link.Vhost == vhost:
		return p.linkInWords(link, vhost) + " is deleted with the virtual host."
	case slices.Contains(broker.LocalVhosts(link), vhost):
		return p.linkInWords(link, vhost) + " connects to " + quoted(vhost) + ", and will fail."
	}
	return ""
}

// useOfExchange says what the link of a parameter does with an exchange, or returns "".
func (p *Preview) useOfExchange(link *meta.Parameter, x *meta.Exchange) string {
	var reads, publishes bool
	if link.Component == shovel.Kind {
		summary, _ := shovel.Summarise(link) // an invalid shovel uses nothing
		reads, publishes = summary.UsesExchange(x)
	} else {
		reads = p.federatesFrom(link, x)
	}
	if !reads && !publishes {
		return ""
	}
	verb := either(reads, either(publishes, "reads from and publishes to", "reads from"), "publishes to")
	return fmt.Sprintf("%s %s %s.", p.linkInWords(link, x.Vhost), verb, quoted(x.Name))
}

// federatesFrom reports whether any exchange gets the messages of x through an upstream.
func (p *Preview) federatesFrom(upstream *meta.Parameter, x *meta.Exchange) bool {
	c := &p.change
	if !slices.Contains(broker.LocalVhosts(upstream), x.Vhost) {
		return false
	}
	place := amqpclient.URI{Vhost: x.Vhost}.Place()
	for downstream := range c.Before.Exchanges(upstream.Vhost) {
		applies, _ := c.ExchangePolicy(downstream)
		for _, s := range federation.Sources(c.Before, applies) {
			if s.Upstream == upstream.Name && s.Place == place && either(s.Exchange == "", downstream.Name, s.Exchange) == x.Name {
				return true
			}
		}
	}
	return false
}

// linkInWords begins a sentence about a link, for a user who is looking at the virtual host here.
func (p *Preview) linkInWords(link *meta.Parameter, here string) string {
	noun, isForeign := linkNouns[link.Component], link.Vhost != here
	if !p.change.SeesLinksOf(link.Vhost) {
		return "A " + noun + either(isForeign, " of another virtual host", "")
	}
	return "The " + noun + " " + quoted(link.Name) + either(isForeign, " of the virtual host "+quoted(link.Vhost), "")
}
