package defs

import (
	"fmt"
	"log/slog"
	"slices"

	"amqpd/internal/auth"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// LogIgnoredPatterns warns of stored patterns that match nothing because they exceed the size limit.
// An earlier release accepted them.
func LogIgnoredPatterns(log *slog.Logger, view *meta.View) {
	tell := func(object string, patterns ...string) {
		if err := auth.CheckPatterns(patterns...); err != nil {
			log.Warn("ignoring a stored pattern that exceeds the size limit", slog.String("object", object), slog.Any("why", err))
		}
	}
	for v := range view.Vhosts() {
		for _, p := range view.Policies(v.Name) {
			tell(fmt.Sprintf("policy '%s' in vhost '%s'", p.Name, v.Name), p.Pattern)
		}
		for _, p := range view.OperatorPolicies(v.Name) {
			tell(fmt.Sprintf("operator policy '%s' in vhost '%s'", p.Name, v.Name), p.Pattern)
		}
		for p := range view.Permissions(v.Name) {
			tell(fmt.Sprintf("permission of user '%s' in vhost '%s'", p.User, v.Name), p.Configure, p.Write, p.Read)
		}
		for p := range view.VhostTopicPermissions(v.Name) {
			tell(fmt.Sprintf("topic permission of user '%s' for exchange '%s' in vhost '%s'", p.User, p.Exchange, v.Name), p.Write, p.Read)
		}
	}
}

// LogIgnoredValues warns of stored arguments and policy keys that have no effect because they are invalid.
func LogIgnoredValues(log *slog.Logger, view *meta.View) {
	tell := func(object, why string) {
		log.Warn("ignoring a stored value that is invalid", slog.String("object", object), slog.String("why", why))
	}
	for v := range view.Vhosts() {
		for q := range view.Queues(v.Name) {
			_, ignored := policy.Usable(KindOf(q.Arguments), q.Arguments)
			for _, bad := range ignored {
				tell(refuse.Resource("queue", v.Name, q.Name), bad.Text("the queue"))
			}
		}
		for _, p := range slices.Concat(view.Policies(v.Name), view.OperatorPolicies(v.Name)) {
			for _, fault := range p.Definition.Ignored() {
				tell(refuse.Resource("policy", v.Name, p.Name), fault)
			}
		}
	}
}
