package preview

import (
	"fmt"

	"amqpd/federation"
)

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
