package federation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/amqpclient"
	"amqpd/internal/broker"
)

// checkInterval is how often a link makes sure that nobody has deleted its bindings or exchanges upstream, of
// which AMQP would not tell it. Tests shorten it.
var checkInterval = 30 * time.Second

// exchangeLink federates an exchange.
type exchangeLink struct {
	*base
	cluster     string   // this cluster's name when the latest session began
	formerNames []string // its earlier names, under which the link may still have a queue upstream
	backlog     string   // the name of the link's queue upstream, in that session
	collector   string   // the queue that gets new messages in that session: the backlog, or its interim queue
	plain       bool     // the next session declares a fanout, because the upstream has no x-federation-upstream
	left        []string // outdated queues that were empty, and stay because the upstream cannot delete them safely
}

func (l *exchangeLink) run(ctx context.Context) {
	l.cluster = l.b.ClusterName()
	l.keepConnected(ctx, l.session)
	if !errors.Is(context.Cause(ctx), broker.ErrLinkRemoved) || l.keepResources || l.refusal != nil {
		return // the queue upstream holds the backlog
	}
	if err := l.cleanUp(context.WithoutCancel(ctx)); err != nil {
		l.log.Warn("could not delete the queue of a removed federation link from its upstream", "error", err)
	}
}

// exchangeName returns the name of one of the link's two exchanges upstream.
func (l *exchangeLink) exchangeName(letter string) string { return helperName(l.backlog, letter) }

// call changes something upstream. A link that may have another owner by now must not undo that one's work.
func (l *exchangeLink) call(ctx context.Context, up *amqpclient.Conn, methods ...amqp.Method) error {
	for _, m := range methods {
		if err := l.owner.Gate(ctx); err != nil {
			return err
		}
		if err := up.Call(ctx, m, nil); err != nil {
			return err
		}
	}
	return nil
}

func (l *exchangeLink) session(ctx context.Context, s *session) error {
	changed := make(chan struct{}, 1)
	defer l.b.Watch(func(e broker.Event) {
		if e.Kind == "binding" && e.Name == l.local && e.Vhost == l.owner.Vhost || e.Kind == "global-parameter" {
			signal(changed)
		}
	})()
	defer l.b.WatchQueuelessKeys(l.owner.Vhost, l.local, changed)()
	if name := l.b.ClusterName(); name != l.cluster {
		if !slices.Contains(l.formerNames, l.cluster) {
			l.formerNames = append(l.formerNames, l.cluster)
		}
		l.cluster = name
	}
	var fits bool
	if l.backlog, fits = l.backlogName(s.up, l.cluster); !fits {
		return fmt.Errorf("the name of the link's queue upstream would be too long: %s", l.backlog)
	}
	replaced, err := l.declareBacklog(ctx, s.up)
	if err != nil {
		return err
	}
	former, err := l.formerBacklogs(ctx, s.up)
	if err != nil {
		return err
	}
	if replaced != "" {
		if err := l.divert(ctx, s.up, replaced); err != nil {
			return err
		}
	}
	source := l.chooseSource(former, replaced)
	return l.pumpWhile(ctx, s, amqpclient.Options{Edit: l.editor(s.up), MayPublish: l.owner.Leased}, func(ctx context.Context) error {
		if err := s.pump.Consume(ctx, source, l.consumerTag, nil); err != nil {
			return err
		}
		if err := l.ensureRemote(ctx, s); err != nil {
			return err
		}
		bound, err := l.replaceExchange(ctx, s)
		if err != nil {
			return err
		}
		for _, queue := range former {
			if err := l.deleteHelpers(ctx, s.up, queue); err != nil {
				return err
			}
		}
		l.running(s)
		return l.maintain(ctx, bound, changed, source)
	})
}

// maintain keeps the upstream up to date during a session that consumes the queue source.
func (l *exchangeLink) maintain(ctx context.Context, bound *bindings, changed <-chan struct{}, source string) (err error) {
	check, forwarded := time.Tick(checkInterval), l.counters.Forwarded.Load()
	var quiet <-chan time.Time
	if source != l.collector {
		quiet = time.Tick(quietTime)
	}
	for err == nil {
		select {
		case <-changed:
			if l.b.ClusterName() != l.cluster {
				return errAgain
			}
			err = bound.update(ctx)
		case <-check:
			err = bound.renew(ctx)
			if err == nil {
				err = l.checkLeft(ctx, bound.s.up)
			}
		case <-quiet:
			err = l.retire(ctx, bound.s, source, forwarded)
			forwarded = l.counters.Forwarded.Load()
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if amqpclient.IsNotFound(err) { // as when the upstream exchange was auto-delete, and lost its last binding
		return errAgain
	}
	return err
}

// ensureRemote declares the upstream exchange like the local one, unless it exists.
func (l *exchangeLink) ensureRemote(ctx context.Context, s *session) error {
	x, exists := l.b.Definitions().Exchange(l.owner.Vhost, l.local)
	if !exists {
		return errors.New("the exchange was deleted")
	}
	return ensure(ctx, s.up, &amqp.ExchangeDeclare{Exchange: l.remote, Type: x.Type, Passive: true},
		&amqp.ExchangeDeclare{Exchange: l.remote, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Arguments: x.Arguments})
}

// replaceExchange binds a new exchange in front of the link's queue, and then deletes the previous one.
//
// The upstream itself says which letter is in use, so nothing is stored, and it does not matter which node
// or which broker ran the link before. If it has both, a session ended halfway and either may lack
// bindings. Then A gets all of them before B is replaced.
func (l *exchangeLink) replaceExchange(ctx context.Context, s *session) (*bindings, error) {
	has := map[string]bool{}
	for _, letter := range []string{"A", "B"} {
		err := s.up.Call(ctx, &amqp.ExchangeDeclare{Exchange: l.exchangeName(letter), Passive: true}, nil)
		if has[letter] = err == nil; err != nil && !amqpclient.IsNotFound(err) {
			return nil, err
		}
	}
	next, previous := "B", "A"
	if has["B"] && !has["A"] {
		next, previous = "A", "B"
	} else if has["B"] {
		if _, err := l.bind(ctx, s, "A"); err != nil {
			return nil, err
		}
	}
	if err := l.call(ctx, s.up, &amqp.ExchangeDelete{Exchange: l.exchangeName(next)}); err != nil {
		return nil, err
	}
	if err := l.declareExchange(ctx, s, next); err != nil {
		return nil, err
	}
	bound, err := l.bind(ctx, s, next)
	if err != nil {
		return nil, err
	}
	return bound, l.call(ctx, s.up, &amqp.ExchangeDelete{Exchange: l.exchangeName(previous)})
}

func (l *exchangeLink) declareExchange(ctx context.Context, s *session, letter string) error {
	declare := &amqp.ExchangeDeclare{
		Exchange: l.exchangeName(letter), Type: exchange.FederationUpstream, Durable: true, AutoDelete: true, Internal: true,
		Arguments: amqp.Table{
			text(exchange.ArgDownstreamName, l.cluster), text(exchange.ArgDownstreamVhost, l.owner.Vhost),
			text(argPurpose, "federation"), {Key: exchange.ArgMaxHops, Value: amqp.Long(l.maxHops)},
		},
	}
	if l.plain {
		declare.Type = exchange.Fanout
	}
	err := l.call(ctx, s.up, declare)
	if l.plain = !l.plain && refusedFor(err, "exchange type"); l.plain {
		return errAgain // some brokers close the connection with this error
	}
	return err
}

// bind joins one of the link's exchanges to its queue and to the upstream exchange.
func (l *exchangeLink) bind(ctx context.Context, s *session, letter string) (*bindings, error) {
	if err := l.call(ctx, s.up, &amqp.QueueBind{Queue: l.collector, Exchange: l.exchangeName(letter)}); err != nil {
		return nil, err
	}
	bound := &bindings{l: l, s: s, letter: letter}
	return bound, bound.update(ctx)
}

// editor returns the function that prepares the messages of a connection for the local exchange.
func (l *exchangeLink) editor(up *amqpclient.Conn) func(*amqpclient.Message) {
	hop := func(redelivered bool) []byte {
		return encode(amqp.Table{
			text("uri", up.URI().String()), text("exchange", l.remote), {Key: "redelivered", Value: amqp.Bool(redelivered)},
			text("cluster-name", up.ClusterName()), text("vhost", up.URI().Vhost),
		})
	}
	first, again, local := hop(false), hop(true), []byte(l.local)
	limits := exchange.Downstream{MaxHops: l.maxHops, Name: l.cluster, Vhost: l.owner.Vhost}
	return func(m *amqpclient.Message) {
		if !limits.Accepts(m.Properties().Headers) { // an upstream with a plain fanout has not checked this
			m.Exchange, m.RoutingKey = nil, nil // no queue has this name
			*m.Properties() = amqp.Properties{} // nor can a CC header name one
			return
		}
		m.Exchange = local
		l.checkUserID(m)
		if m.Redelivered {
			m.PrependHeader(exchange.HeaderReceivedFrom, again)
		} else {
			m.PrependHeader(exchange.HeaderReceivedFrom, first)
		}
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
