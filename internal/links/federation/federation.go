package federation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/policy"
)

// The kinds of links, as in broker.LinkStatus.
//
// Their Details are id, type, upstream, uri, and either exchange and upstream_exchange or queue,
// upstream_queue and consumer_tag. A running link adds local_connection, and blocked while the downstream
// takes no messages. Their Counters are forwarded, refused, unroutable and pending.
const (
	KindExchange = "federation-exchange"
	KindQueue    = "federation-queue"
)

// The states of a link besides broker.LinkStarting.
const (
	StateRunning = "running"
	StateError   = "error"
)

// argPurpose marks the queues and exchanges that links declare upstream.
const argPurpose = "x-internal-purpose"

// Run has the broker run the federation links that its definitions ask for, until it stops.
// secure has the options for amqps that a URI does not set itself.
func Run(b *broker.Broker, log *slog.Logger, secure pki.Options) {
	demand := &demandWatch{b: b}
	b.RunLinks(broker.LinkKind{
		Name: KindExchange, Derive: exchangeLinks, PerExchange: true,
		Run: func(ctx context.Context, run *broker.LinkRun) {
			(&exchangeLink{base: newBase(b, log, secure, run)}).run(ctx)
		},
	})
	b.RunLinks(broker.LinkKind{
		Name: KindQueue, Derive: queueLinks, PerQueue: true,
		Run: func(ctx context.Context, run *broker.LinkRun) {
			l := &queueLink{base: newBase(b, log, secure, run), demand: demand}
			l.keepConnected(ctx, l.session)
		},
	})
}

// config is the broker.LinkSpec.Config of a link.
type config struct {
	*upstream
	policy string
	local  string // the downstream exchange or queue
	remote string // its counterpart upstream
}

// matcher finds the upstreams of the exchanges or queues of one virtual host.
type matcher struct {
	broker.LinkDefinitions
	byPolicy map[string][]*upstream // only policies that have any
}

func newMatcher(d broker.LinkDefinitions) *matcher {
	m := &matcher{d, map[string][]*upstream{}}
	hasUpstream := false
	for parameter := range d.View.Parameters(d.Vhost) {
		hasUpstream = hasUpstream || parameter.Component == ComponentUpstream
	}
	if !hasUpstream { // each declare comes here
		return m
	}
	for _, p := range d.View.Policies(d.Vhost) {
		if list := upstreamsOf(d.View, &p); len(list) > 0 {
			m.byPolicy[p.Name] = list
		}
	}
	return m
}

// match returns the configurations of an object's links, without their remote.
func (m *matcher) match(name string, target policy.Target, arguments amqp.Table) (list []*config) {
	if _, internal := arguments.Get(argPurpose); internal { // two brokers would federate these without end
		return nil
	}
	if p := m.Policies.Match(name, target); p != nil {
		for _, u := range m.byPolicy[p.Name] {
			list = append(list, &config{upstream: u, policy: p.Name, local: name})
		}
	}
	return list
}

func exchangeLinks(d broker.LinkDefinitions) (specs []broker.LinkSpec) {
	m := newMatcher(d)
	if len(m.byPolicy) == 0 {
		return nil
	}
	for x := range d.View.Exchanges(d.Vhost) {
		if x.Name == "" || x.Internal {
			continue
		}
		for _, c := range m.match(x.Name, policy.TargetExchange, x.Arguments) {
			c.remote = cmp.Or(c.exchange, x.Name)
			specs = append(specs, c.spec(d.Vhost, "exchange"))
		}
	}
	return specs
}

// DiscardedUpstreams returns the upstreams on which a change of the definitions deletes the queue of an exchange's link, with
// the messages that wait there. was and is are the exchange's policies in the views before and after the change, or nil.
func DiscardedUpstreams(x *meta.Exchange, before, after *meta.View, was, is *policy.Policy) (names []string) {
	if _, isHelper := x.Arguments.Get(argPurpose); was == nil || x.Name == "" || x.Internal || isHelper {
		return nil
	}
	var remaining []*upstream
	if _, stays := after.Exchange(x.Vhost, x.Name); stays && is != nil {
		remaining = upstreamsOf(after, is)
	}
	for _, old := range upstreamsOf(before, was) {
		isSameLink := func(u *upstream) bool {
			return u.name == old.name && cmp.Or(u.exchange, x.Name) == cmp.Or(old.exchange, x.Name)
		}
		if !old.keepResources && !slices.ContainsFunc(remaining, isSameLink) {
			names = append(names, old.name)
		}
	}
	return names
}

// Source is where a federation link gets its messages.
type Source struct {
	Upstream        string
	Place           string // see link.URI.Place
	Exchange, Queue string // "" for the name of the downstream exchange or queue
}

// Sources returns the sources of the links that a policy gives to an exchange or a queue. p may be nil.
func Sources(view *meta.View, p *policy.Policy) (sources []Source) {
	if p == nil {
		return nil
	}
	for _, u := range upstreamsOf(view, p) {
		if u.refusal == nil && len(u.uris) > 0 {
			sources = append(sources, Source{u.name, u.uris[0].Place(), u.exchange, u.queue})
		}
	}
	return sources
}

func queueLinks(d broker.LinkDefinitions) (specs []broker.LinkSpec) {
	m := newMatcher(d)
	if len(m.byPolicy) == 0 {
		return nil
	}
	for q := range d.View.Queues(d.Vhost) {
		if q.Retired() {
			continue
		}
		kind, _ := policy.KindOf(q.Arguments)
		if kind == policy.Stream { // it is never empty, and its readers take nothing away
			continue
		}
		for _, c := range m.match(q.Name, kind.Target(), q.Arguments) {
			specs = append(specs, c.queueSpec(q))
		}
	}
	return specs
}

func (c *config) queueSpec(q *meta.Queue) broker.LinkSpec {
	c.remote = cmp.Or(c.queue, q.Name)
	s := c.spec(q.Vhost, "queue")
	s.Queue, s.Pinned, s.Details["consumer_tag"] = q.Name, true, c.tag()
	return s
}

// tag returns the consumer tag of a queue link.
func (c *config) tag() string {
	return cmp.Or(c.consumerTag, amqp.Cut("federation-link-"+c.name, amqp.MaxShortString))
}

// escaper keeps the parts of a link's name apart.
var escaper = strings.NewReplacer("%", "%25", "/", "%2F")

// spec describes the link. Its name includes the remote, because a set may list an upstream several times,
// and because a link to another remote has another queue upstream, so the old link must clean up.
func (c *config) spec(vhost, kind string) broker.LinkSpec {
	name := escaper.Replace(c.local) + "/" + escaper.Replace(c.name) + "/" + escaper.Replace(c.remote)
	id := sha256.Sum256([]byte(kind + "/" + escaper.Replace(vhost) + "/" + name))
	details := map[string]string{
		"id": fmt.Sprintf("%x", id[:8]), "type": kind, "upstream": c.name, kind: c.local, "upstream_" + kind: c.remote, "uri": "",
	}
	if len(c.uris) > 0 {
		details["uri"] = c.uris[0].String()
	}
	return broker.LinkSpec{Name: name, Version: c.policy + " " + c.version, Details: details, Config: c, Parameter: c.parameter}
}
