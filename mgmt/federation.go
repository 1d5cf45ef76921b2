package mgmt

import (
	"slices"
	"time"

	"amqpd/internal/amqpclient"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/links/federation"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// federationLink is the status of a link, with the channel on which it publishes.
type federationLink struct {
	linkStatus
	channel *channel // nil unless the link runs and the caller may see it
}

// federationLinkShape is the status of a federation link (management-api §17).
var federationLinkShape = func() jsonshape.Of[federationLink] {
	fields := jsonshape.Of[federationLink]{
		{"node", func(s federationLink) value { return str(s.Node) }},
		{"vhost", func(s federationLink) value { return str(s.Vhost) }},
		{"status", func(s federationLink) value { return str(s.State) }},
		{"timestamp", func(s federationLink) value { return str(s.Since.UTC().Format(time.DateTime)) }},
		{"error", func(s federationLink) value {
			if s.State == federation.StateRunning {
				return missing
			}
			return jsonshape.StringOrMissing(s.Error)
		}},
		{"local_channel", func(s federationLink) value {
			if s.channel == nil {
				return missing
			}
			return of(channelShape.Row(s.channel))
		}},
	}
	for _, key := range []string{"id", "type", "upstream", "uri", "exchange", "upstream_exchange", "queue", "upstream_queue", "consumer_tag", "local_connection"} {
		fields = append(fields, jsonshape.Of[federationLink]{{key, func(s federationLink) value { return jsonshape.StringOrMissing(s.Details[key]) }}}...)
	}
	return fields
}()

// federationLinks returns the federation links that a request covers and that wanted accepts.
func (c *call) federationLinks(wanted func(linkStatus) bool) ([]linkStatus, error) {
	list, err := c.links("")
	return slices.DeleteFunc(list, func(s linkStatus) bool {
		return s.Kind != federation.KindExchange && s.Kind != federation.KindQueue || !wanted(s)
	}), err
}

// showFederationLinks responds with the links that wanted accepts.
func (c *call) showFederationLinks(wanted func(linkStatus) bool) error {
	list, err := c.federationLinks(wanted)
	if err != nil {
		return err
	}
	rows, byConnection := make([]federationLink, len(list)), map[string]*federationLink{}
	for i, s := range list {
		rows[i].linkStatus = s
		if name := s.Details["local_connection"]; name != "" {
			byConnection[name] = &rows[i]
		}
	}
	if len(byConnection) > 0 && !c.disableStats() {
		channels, err := c.channels(func(yield func(*broker.ChannelView) bool) {
			c.all(nodes.Clients).EachChannel(func(v *broker.ChannelView) bool { return byConnection[v.Conn.Name] == nil || yield(v) })
		})
		if err != nil {
			return err
		}
		for _, x := range channels {
			byConnection[x.Conn.Name].channel = x
		}
	}
	return items(c, federationLinkShape, rows)
}

// listFederationLinks handles GET /api/federation-links, optionally followed by a virtual host.
func listFederationLinks(c *call) error {
	return c.showFederationLinks(func(linkStatus) bool { return true })
}

// listDownFederationLinks is listFederationLinks for the paths that end in /state/down.
func listDownFederationLinks(c *call) error {
	return c.showFederationLinks(func(s linkStatus) bool { return s.State != federation.StateRunning })
}

// restartFederationLink handles DELETE /api/federation-links/vhost/{vhost}/{id}/{node}/restart. The ID
// alone finds the link, which may have moved since the caller listed it.
func restartFederationLink(c *call) error {
	list, err := c.federationLinks(func(s linkStatus) bool { return s.Details["id"] == c.path("id") })
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return notFound()
	}
	if err := c.s.broker.RestartLink(c.actor(), list[0]); err != nil {
		return unavailable(err.Error())
	}
	return c.noContent()
}

// upstreamParameter validates an upstream and returns the command that stores it.
func upstreamParameter(c *call, value map[string]any) ([]meta.Command, error) {
	return c.storeUnless(federation.UpstreamFaults(c.path("name"), value), value)
}

// upstreamSetParameter does the same for a set of upstreams.
func upstreamSetParameter(c *call, value any) ([]meta.Command, error) {
	members, isList := value.([]any)
	if !isList {
		return nil, invalid(c.path("name") + " not a list " + amqpclient.Term(value))
	}
	return c.storeUnless(federation.SetFaults(c.path("name"), members), value)
}

func (c *call) storeUnless(faults []string, value any) ([]meta.Command, error) {
	if len(faults) > 0 {
		return nil, &policy.InvalidError{Faults: faults}
	}
	return []meta.Command{c.storeCommand(value)}, nil
}
