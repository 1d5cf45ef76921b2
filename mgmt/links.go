package mgmt

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"amqpd/internal/amqpclient"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/links/shovel"
	"amqpd/internal/rabbitmq/generation"
	"amqpd/mgmt/jsonshape"
)

type linkStatus = broker.LinkStatus

// anyLinkShape shows links of every kind alike. RabbitMQ has no such list.
var anyLinkShape = jsonshape.Of[linkStatus]{
	{"kind", func(s linkStatus) value { return str(s.Kind) }},
	{"vhost", func(s linkStatus) value { return jsonshape.StringOrMissing(s.Vhost) }},
	{"name", func(s linkStatus) value { return str(s.Name) }},
	{"static", func(s linkStatus) value { return boolean(s.Static) }},
	{"node", func(s linkStatus) value { return jsonshape.StringOrMissing(s.Node) }},
	{"state", func(s linkStatus) value { return str(s.State) }},
	{"since", func(s linkStatus) value { return integer(s.Since.UnixMilli()) }},
	{"blocked", func(s linkStatus) value { return jsonshape.StringOrMissing(whyBlocked(s)) }},
	{"error", func(s linkStatus) value { return jsonshape.StringOrMissing(s.Error) }},
	{"error_at", func(s linkStatus) value {
		if s.Error == "" {
			return missing
		}
		return integer(s.ErrorAt.UnixMilli())
	}},
	{"details", func(s linkStatus) value { return objectOf(s.Details) }},
	{"counters", func(s linkStatus) value { return objectOf(s.Counters) }},
}

func objectOf[T any](fields map[string]T) value {
	object := make(map[string]any, len(fields))
	for key, v := range fields {
		object[key] = v
	}
	return jsonshape.FromAny(object)
}

// whyBlocked returns why a connected link does not publish, or "".
func whyBlocked(s linkStatus) string {
	if s.Paused {
		return "its node has lost contact with the cluster"
	}
	return s.Details["blocked"]
}

var shovelShape = func() jsonshape.Of[linkStatus] {
	fields := jsonshape.Of[linkStatus]{
		{"node", func(s linkStatus) value { return str(s.Node) }},
		{"timestamp", func(s linkStatus) value { return str(s.Since.UTC().Format(time.DateTime)) }},
		{"name", func(s linkStatus) value { return str(s.Name) }},
		{"vhost", func(s linkStatus) value { return jsonshape.StringOrMissing(s.Vhost) }},
		{"type", func(s linkStatus) value { return str(map[bool]string{false: "dynamic", true: "static"}[s.Static]) }},
		{"state", func(s linkStatus) value {
			if s.State == shovel.Running && strings.HasPrefix(s.Details["blocked"], amqpclient.Alarm) {
				return str("blocked")
			}
			return str(s.State)
		}},
		{"reason", func(s linkStatus) value {
			if s.State == shovel.Running {
				return missing
			}
			return jsonshape.StringOrMissing(s.Error)
		}},
		{"blocked_status", func(s linkStatus) value {
			switch {
			case s.State != shovel.Running:
				return missing
			case whyBlocked(s) != "":
				return str("blocked")
			}
			return str("running")
		}},
		{"remaining", func(s linkStatus) value { return remaining(s, s.Counters["pending"]) }},
		{"remaining_unacked", func(s linkStatus) value { return remaining(s, 0) }},
	}
	for _, key := range []string{"pending", "forwarded", "refused", "unroutable"} {
		fields = append(fields, jsonshape.Of[linkStatus]{{key, func(s linkStatus) value { return integer(s.Counters[key]) }}}...)
	}
	for _, side := range []string{"src_", "dest_"} {
		for _, key := range []string{"uri", "protocol", "queue", "exchange", "exchange_key", "address"} {
			fields = append(fields, jsonshape.Of[linkStatus]{{side + key, func(s linkStatus) value {
				if text, has := s.Details[side+key]; has {
					return str(text)
				}
				return missing
			}}}...)
		}
	}
	return append(fields, httpShovelShape...)
}()

// httpShovelShape has the members that only the status of an HTTP shovel has.
var httpShovelShape = jsonshape.Of[linkStatus]{
	{"last_answer", func(s linkStatus) value { return jsonshape.StringOrMissing(s.Details["last_answer"]) }},
	{"last_answer_at", counterOrMissing("last_answer_at")},
	{"retries", counterOrMissing("retries")},
	{"dead_lettered", counterOrMissing("dead_lettered")},
	{"waiting_until", counterOrMissing("waiting_until")},
	{"failing", func(s linkStatus) value {
		if s.Counters["failing_attempts"] == 0 {
			return missing
		}
		return jsonshape.FromAny(map[string]any{
			"message_id": s.Details["failing_message_id"], "answer": s.Details["failing_answer"],
			"since": s.Counters["failing_since"], "attempts": s.Counters["failing_attempts"],
		})
	}},
}

func counterOrMissing(key string) func(linkStatus) value {
	return func(s linkStatus) value {
		if n, has := s.Counters[key]; has {
			return integer(n)
		}
		return missing
	}
}

// remaining returns how many messages a shovel with src-delete-after has yet to move, not counting the given number.
func remaining(s linkStatus, without int64) value {
	if n, limited := s.Counters["remaining"]; limited {
		return integer(max(n-without, 0))
	}
	return str("unlimited")
}

// links returns the links that a request covers: those of a kind, or of all for "". A static link is in no
// virtual host, and only administrators see it.
func (c *call) links(kind string) ([]linkStatus, error) {
	only, err := c.onlyVhost()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(c.s.broker.Links(), func(s linkStatus) bool {
		return s.Kind != cmp.Or(kind, s.Kind) || s.Vhost != cmp.Or(only, s.Vhost) ||
			!c.isAdministrator() && (s.Static || !c.seesVhost(s.Vhost))
	}), nil
}

// listLinks handles GET /api/links, optionally followed by a virtual host.
func listLinks(c *call) error {
	list, err := c.links("")
	if err != nil {
		return err
	}
	return items(c, anyLinkShape, list)
}

// listShovels handles GET /api/shovels, optionally followed by a virtual host.
func listShovels(c *call) error {
	list, err := c.links(shovel.Kind)
	if err != nil {
		return err
	}
	return items(c, shovelShape, list)
}

// namedShovel returns the dynamic shovel that the path names.
func (c *call) namedShovel() (linkStatus, error) {
	list, err := c.links(shovel.Kind)
	if i := slices.IndexFunc(list, func(s linkStatus) bool { return s.Name == c.path("name") }); i >= 0 {
		return list[i], nil
	}
	return linkStatus{}, cmp.Or(err, error(notFound()))
}

// getShovel handles GET /api/shovels/vhost/{vhost}/{name}. RabbitMQ 3.10 answers with a list of one status.
// RabbitMQ 4 answers with the parameter; here its URIs have no logins, because the caller may only be allowed to monitor.
func getShovel(c *call) error {
	s, err := c.namedShovel()
	if err != nil {
		return err
	}
	if !generation.ShovelAsParameter.In(c.s.broker.Generation()) {
		return items(c, shovelShape, []linkStatus{s})
	}
	p, exists := c.view().Parameter(s.Vhost, shovel.Kind, s.Name)
	if !exists {
		return notFound()
	}
	shown := *p
	shown.Value = amqpclient.WithoutLogins(p.Value)
	return single(c, parameterShape, &shown)
}

// retryShovel restarts the shovel that the path names if it is down. Setting it again unchanged means to try again.
func (c *call) retryShovel() {
	if s, err := c.namedShovel(); err == nil && s.State == shovel.Terminated {
		_ = c.s.broker.RestartLink(c.actor(), s) // a node that does not answer is about to lose the shovel
	}
}

// restartShovel handles DELETE /api/shovels/vhost/{vhost}/{name}/restart.
func restartShovel(c *call) error {
	s, err := c.namedShovel()
	if err != nil {
		return err
	}
	if err := c.s.broker.RestartLink(c.actor(), s); err != nil {
		return unavailable(err.Error())
	}
	return c.noContent()
}

// pauseShovel handles PUT /api/shovels/vhost/{vhost}/{name}/pause, and the same with resume.
func pauseShovel(paused bool) func(*call) error {
	return func(c *call) error {
		p, exists := c.view().Parameter(c.path("vhost"), shovel.Kind, c.path("name"))
		if !exists {
			return notFound()
		}
		return c.done(c.s.broker.PauseShovel(c.requester(), p, paused))
	}
}

// deleteShovel handles DELETE /api/shovels/vhost/{vhost}/{name}, in whatever state the shovel is.
func deleteShovel(c *call) error {
	if p, exists := c.view().Parameter(c.path("vhost"), shovel.Kind, c.path("name")); exists && shovel.Protected(p.Value) {
		return &apiError{http.StatusMethodNotAllowed, "method_not_allowed", str("Protected")}
	}
	return c.done(c.apply(meta.DeleteParameter{Vhost: c.path("vhost"), Component: shovel.Kind, Name: c.path("name")}))
}

// shovelParameter validates a shovel and returns the command that stores it.
func shovelParameter(c *call, value map[string]any) ([]meta.Command, error) {
	if err := shovel.Validate(c.path("name"), value); err != nil {
		return nil, err
	}
	if err := c.s.httpAllow.Check(value); err != nil {
		return nil, invalid(err.Error())
	}
	return []meta.Command{meta.PutParameter{Parameter: c.parameterWith(shovel.Kind, value)}}, nil
}
