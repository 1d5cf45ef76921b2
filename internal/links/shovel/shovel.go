package shovel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/pki"
	"amqpd/internal/protocol/amqp10"
)

// The states of a shovel after broker.LinkStarting. A terminated one tries again after its reconnect-delay.
const (
	Running    = "running"
	Terminated = "terminated"
)

// Options configures a node's shovels.
type Options struct {
	Log    *slog.Logger
	Static []Static
	// Predeclared is the default of dynamic shovels for src-predeclared and dest-predeclared.
	Predeclared bool
	// TLS has the options for amqps that a URI does not set itself.
	TLS pki.Options
	// TLS10, unless nil, replaces TLS for the ends that speak AMQP 1.0.
	TLS10 *pki.Options
	// MinLifetime replaces a shorter src-delete-after-duration.
	MinLifetime time.Duration
	// HTTPAllow lists the destinations of HTTP shovels.
	HTTPAllow AllowList
	// AMQP10 configures the node's side of an end that speaks AMQP 1.0 and has a URI without a host.
	AMQP10 amqp10.Options
}

// config is the LinkSpec.Config of a shovel.
type config struct {
	*definition
	parameter *meta.Parameter // nil for a static shovel
	unfit     error           // why it cannot run; definition may then be nil
}

// Start runs shovels on a broker until that stops.
func Start(b *broker.Broker, o Options) {
	posting := new(room)
	newRun := func(l *broker.LinkRun) *run {
		r := &run{config: l.Config.(config), b: b, l: l, room: posting, tls: o.TLS, log: o.Log.With(slog.String("shovel", l.Name), slog.String("vhost", l.Vhost))}
		r.local10 = func(user string) (net.Conn, error) { return b.DialLocalWith(amqp10.Protocol(o.AMQP10), user) }
		r.tls10, r.minLifetime, r.allow = *cmp.Or(o.TLS10, &o.TLS), o.MinLifetime, o.HTTPAllow
		return r
	}
	kind := broker.LinkKind{
		Name:     Kind,
		Orphans:  orphanedBacklogs,
		Continue: continueStatus,
		Derive:   func(d broker.LinkDefinitions) []broker.LinkSpec { return derive(d, o.Predeclared) },
		Run:      func(ctx context.Context, l *broker.LinkRun) { newRun(l).run(ctx) },
		Rest:     func(ctx context.Context, l *broker.LinkRun) { newRun(l).rest(ctx) },
	}
	for _, s := range o.Static {
		kind.Static = append(kind.Static, specOf(s.name, config{definition: s.definition}))
	}
	b.RunLinks(kind)
}

// continueStatus implements broker.LinkKind.Continue. It carries over the totals and the last answer, but nothing that
// describes a connection, such as the pending messages.
func continueStatus(s, earlier *broker.LinkStatus) {
	for _, total := range []string{"forwarded", "refused", "unroutable", "retries", "dead_lettered"} {
		if n, has := earlier.Counters[total]; has {
			s.Counters[total] += n
		}
	}
	if s.Details["last_answer"] == "" && earlier.Details["last_answer"] != "" {
		s.Details["last_answer"], s.Counters["last_answer_at"] = earlier.Details["last_answer"], earlier.Counters["last_answer_at"]
	}
}

// derive lists the dynamic shovels of a virtual host. One that cannot run is listed too, so that its status says why.
func derive(d broker.LinkDefinitions, predeclared bool) (specs []broker.LinkSpec) {
	for p := range d.View.Parameters(d.Vhost) {
		if p.Component != Kind {
			continue
		}
		c := config{parameter: p}
		value, err := decodeObject(p.Value)
		if err == nil {
			c.definition, err = parse(p.Name, value, predeclared)
		}
		if c.unfit = broker.CheckLinkParameter(d.View, p); err != nil { // an import does not validate
			c.unfit = errors.New("invalid definition: " + inWords(err))
		}
		spec := specOf(p.Name, c)
		spec.Version = fmt.Sprintf("%t %s", c.unfit == nil, p.Value)
		if c.unfit == nil {
			spec.Queue = c.localQueue(d.Vhost)
		}
		specs = append(specs, spec)
	}
	return specs
}

func specOf(name string, c config) broker.LinkSpec {
	spec := broker.LinkSpec{Name: name, Parameter: c.parameter}
	if c.definition != nil {
		spec.Details = c.details()
		spec.Exclusive = c.lacksLocalBacklog()
	}
	spec.Config = c
	return spec
}

// localQueue returns a queue in vhost that the shovel uses without a socket, or "".
func (d *definition) localQueue(vhost string) string {
	for _, e := range d.brokerEnds() {
		if u := e.uris[0]; e.queue != nil && u.Local() && u.Vhost == vhost {
			return *e.queue
		}
	}
	return ""
}
