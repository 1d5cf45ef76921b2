package broker

import (
	"slices"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/cluster/meta"
	"amqpd/exchange"
)

// The kinds of access, short.
const (
	configure = auth.Configure
	write     = auth.Write
	read      = auth.Read
)

// directory shows the definitions' users and permissions to package auth.
type directory struct{ state *meta.State }

func (d directory) User(name string) (auth.User, bool) {
	u, ok := d.state.View().User(name)
	if !ok {
		return auth.User{}, false
	}
	return auth.User{Name: u.Name, PasswordHash: u.PasswordHash, HashingAlgorithm: u.HashingAlgorithm, Tags: u.Tags}, true
}

func (d directory) Permission(user, vhost string) (auth.Permission, bool) {
	p, ok := d.state.View().Permission(user, vhost)
	if !ok {
		return auth.Permission{}, false
	}
	return auth.Permission{Configure: p.Configure, Write: p.Write, Read: p.Read}, true
}

func (d directory) TopicPermissions(user, vhost string) []auth.TopicPermission {
	var out []auth.TopicPermission
	for p := range d.state.View().TopicPermissions(user, vhost) {
		out = append(out, auth.TopicPermission{Exchange: p.Exchange, Write: p.Write, Read: p.Read})
	}
	return out
}

// authorize decides whether the connection's user may access a resource.
// Permission changes are seen at once: the cache lives as long as an epoch.
func (c *conn) authorize(id amqp.MethodID, access auth.Access, kind, name string) *amqp.Error {
	if c.operates {
		return nil
	}
	c.freshPermissions()
	if err := c.allowed.Authorize(c.b.authorizer, c.user.Name, c.vhost.name, access, auth.Kind(kind), name); err != nil {
		return c.vhost.refusal(id, err)
	}
	return nil
}

// refusal is the answer to somebody who may not do something in a virtual host. All
// permissions go with a virtual host, so it may be that which is missing.
func (v *vhost) refusal(id amqp.MethodID, err error) *amqp.Error {
	_, there := v.b.state.View().Vhost(v.name)
	if !there || v.b.vhost(v.name) != v {
		return vhostDeleted(v.name)
	}
	return amqp.AccessRefused(id, "%s", err.Error())
}

// authorizeTopic decides about a routing or binding key of a topic exchange;
// other exchanges have no such permissions.
func (c *conn) authorizeTopic(id amqp.MethodID, access auth.Access, x exchange.Exchange, key string) *amqp.Error {
	if !isTopic(x) || c.operates {
		return nil
	}
	c.freshPermissions()
	err := c.allowed.AuthorizeTopic(c.b.authorizer, c.user.Name, c.vhost.name, access, x.Name, key)
	if err != nil {
		return c.vhost.refusal(id, err)
	}
	return nil
}

// isTopic tells whether x routes as a topic exchange.
func isTopic(x exchange.Exchange) bool {
	t, ok := x.RoutesAs()
	return ok && t.Name == exchange.Topic
}

// authorizeSenderKeys checks the keys in CC and BCC as it would the routing key.
func (c *conn) authorizeSenderKeys(x exchange.Exchange, cc, bcc exchange.Keys) error {
	for _, keys := range [...]exchange.Keys{cc, bcc} {
		for key := range keys.All() {
			if e := c.authorizeTopic(amqp.MethodBasicPublish, write, x, string(key)); e != nil {
				return e
			}
		}
	}
	return nil
}

// freshPermissions forgets decisions from before the last change.
func (c *conn) freshPermissions() {
	if epoch := c.b.permissionEpoch.Load(); epoch != c.allowedEpoch {
		c.allowed.Clear()
		c.allowedEpoch = epoch
	}
}

// enter admits a connection to a virtual host, in the order of amqp-behaviour
// §1.5, and counts it.
func (b *Broker) enter(c *conn, name string) (*vhost, *amqp.Error) {
	const id = amqp.MethodConnectionOpen
	who := clientOf{name, c.user.Name}
	most, now := b.limitsOf(who), openCounts{}
	limited := min(most.ToVhost, most.OfUser) < unlimited
	if limited {
		now = b.openElsewhere(who)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Paused() {
		return nil, pausedClosure()
	}
	if e := b.connectionCap(); e != nil {
		return nil, e
	}
	v := b.vhosts[name]
	if v == nil {
		return nil, amqp.NotAllowed(id, "vhost %s not found", name)
	}
	if limited {
		now.add(b.countOpen(who))
	}
	if now.ToVhost >= most.ToVhost {
		return nil, amqp.NotAllowed(id, "access to vhost '%s' refused for user '%s': connection limit (%d) is reached",
			name, c.user.Name, most.ToVhost)
	}
	if now.OfUser >= most.OfUser {
		return nil, amqp.NotAllowed(id, "connection refused for user '%s': user connection limit (%d) is reached",
			c.user.Name, most.OfUser)
	}
	if err := b.authorizer.AuthorizeVhost(c.user.Name, name); err != nil {
		return nil, amqp.NotAllowed(id, "%s", err.Error())
	}
	c.entered, c.enteredAs = v, c.user.Name
	return v, nil
}

// admitChannel holds the per-user limit of channels (amqp-behaviour §1.10) and counts
// the channel. Those of a relay are counted by the client's own node.
func (b *Broker) admitChannel(c *conn) *amqp.Error {
	if c.relayed {
		return nil
	}
	who := clientOf{c.vhost.name, c.user.Name}
	most, now := b.limitsOf(who), openCounts{}
	if most.Channels < unlimited {
		now = b.openElsewhere(who)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Channels += int64(b.channelsOf[c.user.Name]); now.Channels >= most.Channels {
		return amqp.NotAllowed(0, "number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)",
			c.user.Name, most.Channels)
	}
	if e := b.channelCap(); e != nil {
		return e
	}
	b.channelsOf[c.user.Name]++
	b.churn.channelsCreated.Add(1)
	return nil
}

// dismissChannels uncounts closed channels of a connection's user.
func (b *Broker) dismissChannels(c *conn, n int) {
	if c.relayed {
		return
	}
	b.churn.channelsClosed.Add(uint64(n))
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.channelsOf[c.user.Name] -= n; b.channelsOf[c.user.Name] == 0 {
		delete(b.channelsOf, c.user.Name)
	}
}

// impersonator tells whether messages may claim another user.
func (c *conn) impersonator() bool {
	return slices.Contains(c.user.Tags, "impersonator")
}
