package federation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol/refusal"
)

// argBoundFrom is the binding argument that lists the brokers that a binding has come through, the latest
// first. Each entry says for how many more hops the binding is good.
const argBoundFrom = "x-bound-from"

// maxBindingArguments is the size, in bytes, up to which arguments fit in a frame of the usual limit.
const maxBindingArguments = 127 << 10

// renewals limits the bindings that one check makes again.
const renewals = 100

// bindings keeps one of a link's exchanges bound to the upstream exchange, as the local exchange is bound.
type bindings struct {
	l      *exchangeLink
	s      *session
	letter string
	made   map[bindingKey]*binding // including those that the upstream refused
}

// binding is a binding upstream. Local bindings that differ only in their destination share one.
type binding struct {
	key       string
	arguments amqp.Table
	exists    bool // the upstream has accepted it once
	refused   bool // the last time, which was reported
}

type bindingKey struct{ key, arguments string }

// update makes the missing bindings, and then removes those that are no longer wanted.
func (b *bindings) update(ctx context.Context) error {
	began := time.Now()
	wanted := b.wanted()
	listing := time.Since(began)
	if b.l.bindNoWait {
		if err := b.bindAtOnce(ctx, wanted); err != nil {
			return err
		}
	}
	for key, k := range wanted {
		had, known := b.made[key]
		if known {
			wanted[key] = had
			continue
		}
		err := b.bind(ctx, k)
		if err != nil {
			return err
		}
	}
	for key, k := range b.made {
		if wanted[key] != nil || !k.exists {
			continue
		}
		unbind := &amqp.ExchangeUnbind{Destination: b.l.exchangeName(b.letter), Source: b.l.remote, RoutingKey: k.key, Arguments: k.arguments}
		if err := b.l.call(ctx, b.s.up, unbind); err != nil {
			return err
		}
	}
	b.made = wanted
	select { // so that constant changes to a great many bindings take only a share of a processor
	case <-time.After(min(4*listing, time.Second)):
	case <-ctx.Done():
	}
	return nil
}

// bindsPerTrip is the number of bindings that bind-nowait sends before it waits for an answer.
const bindsPerTrip = 128

// bindAtOnce makes the new bindings among wanted in groups, and adds them to made. A refusal does not say which
// binding it means, so its group is left to be made one by one.
func (b *bindings) bindAtOnce(ctx context.Context, wanted map[bindingKey]*binding) error {
	var missing []bindingKey
	for key, k := range wanted {
		if _, known := b.made[key]; !known && !k.tooLarge() {
			missing = append(missing, key)
		}
	}
	if b.made == nil {
		b.made = map[bindingKey]*binding{}
	}
	for keys := range slices.Chunk(missing, bindsPerTrip) {
		group := bindGroup{ExchangeBind: b.method(wanted[keys[0]])}
		for _, key := range keys[1:] {
			m := b.method(wanted[key])
			m.NoWait = true
			group.before = append(group.before, m)
		}
		err := b.l.call(ctx, b.s.up, group)
		var e *amqp.Error
		if errors.As(err, &e) && !e.Hard {
			continue
		} else if err != nil {
			return err
		}
		for _, key := range keys {
			wanted[key].exists = true
			b.made[key] = wanted[key]
		}
	}
	return nil
}

// bindGroup is an exchange.bind that is written together with others that get no answer. Its answer stands for all.
type bindGroup struct {
	*amqp.ExchangeBind
	before []*amqp.ExchangeBind
}

// Append implements amqp.Method.
func (g bindGroup) Append(frames []byte, channel uint16) []byte {
	for _, m := range g.before {
		frames = m.Append(frames, channel)
	}
	return g.ExchangeBind.Append(frames, channel)
}

func (b *bindings) method(k *binding) *amqp.ExchangeBind {
	return &amqp.ExchangeBind{Destination: b.l.exchangeName(b.letter), Source: b.l.remote, RoutingKey: k.key, Arguments: k.arguments}
}

func (k *binding) tooLarge() bool {
	return len(k.key) > amqp.MaxShortString || len(encode(k.arguments)) > maxBindingArguments
}

// renew makes some bindings again, chosen at random. That fails if either exchange is gone, and repairs what
// was lost when the upstream exchange was deleted and declared again. Refused ones take their turn too.
func (b *bindings) renew(ctx context.Context) error {
	if b.s.pump.Blocked() != "" { // the pump may have stopped reading, and then no answer arrives
		return nil
	}
	left := renewals
	for _, k := range b.made {
		err := b.bind(ctx, k)
		if err != nil {
			return err
		}
		if left--; left == 0 {
			break
		}
	}
	return nil
}

// bind makes a binding upstream. One that is invalid there, or whose topic the link may not read, is only
// reported, or any client could stop the link for all others.
func (b *bindings) bind(ctx context.Context, k *binding) error {
	if k.tooLarge() {
		b.report(k, errors.New("it is too large"))
		return nil
	}
	err := b.l.call(ctx, b.s.up, b.method(k))
	if err == nil {
		k.exists, k.refused = true, false
		return nil
	}
	var e *amqp.Error
	invalid := errors.As(err, &e) && e.Code == amqp.CodePreconditionFailed
	forbidden := refusedFor(err, "access to topic") && !refusal.IsTemporary(err)
	if !invalid && !forbidden || b.s.up.Err() != nil {
		return err
	}
	b.report(k, err)
	return nil
}

// report warns of a refused binding, but not at each renewal.
func (b *bindings) report(k *binding, why error) {
	if !k.refused {
		b.l.warn(fmt.Errorf("the binding with key '%s' is not federated: %w", amqp.Cut(k.key, amqp.MaxShortString), why))
	}
	k.refused = true
}

// wanted returns the bindings that the upstream should have.
func (b *bindings) wanted() map[bindingKey]*binding {
	l, wanted := b.l, map[bindingKey]*binding{}
	add := func(key string, local amqp.Table) {
		hops, path := hopsLeft(local, l.maxHops, b.s.up.ClusterName(), b.s.up.URI().Vhost)
		if hops <= 0 {
			return
		}
		here := amqp.TableOf(amqp.Table{
			text("cluster-name", l.cluster), text("vhost", l.owner.Vhost), text("exchange", l.owner.Vhost+":"+l.local+" "+b.letter),
			{Key: "hops", Value: amqp.Short(int16(hops))},
		})
		arguments := local.Without(argBoundFrom).With(argBoundFrom, amqp.ArrayOf(slices.Insert(path, 0, here)...))
		wanted[bindingKey{key, arguments.Canonical()}] = &binding{key: key, arguments: arguments}
	}
	for local := range l.b.Definitions().BindingsFrom(l.owner.Vhost, l.local) {
		add(local.Key, local.Arguments)
	}
	for _, key := range l.b.QueuelessKeys(l.owner.Vhost, l.local) { // MQTT subscriptions with QoS 0
		add(key, nil)
	}
	return wanted
}

// hopsLeft returns how many hops a local binding may still make through the given upstream, and the entries
// of its x-bound-from. Clients can write that argument, so it can only lower the result.
func hopsLeft(arguments amqp.Table, maxHops int64, upstreamName, upstreamVhost string) (hops int64, path []amqp.Value) {
	from, _ := arguments.Get(argBoundFrom)
	if path, _ = from.Array(); len(path) == 0 {
		return maxHops, nil
	}
	for _, entry := range path {
		fields, _ := entry.Table()
		if has(fields, "cluster-name", upstreamName) && has(fields, "vhost", upstreamVhost) {
			return 0, nil
		}
	}
	latest, _ := path[0].Table()
	field, _ := latest.Get("hops")
	hops, _ = field.Int()
	return min(max(hops, 1)-1, maxHops), path
}

// has reports whether a field of a table is the given text.
func has(t amqp.Table, key, want string) bool {
	v, _ := t.Get(key)
	return v == amqp.LongStr(want)
}
