package defs

import (
	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
)

// Directory exposes the users and permissions in the definitions to package auth.
type Directory struct{ State *meta.State }

// User implements auth.Directory.
func (d Directory) User(name string) (auth.User, bool) {
	u, ok := d.State.View().User(name)
	if !ok {
		return auth.User{}, false
	}
	return auth.User{Name: u.Name, PasswordHash: u.PasswordHash, HashingAlgorithm: u.HashingAlgorithm, Tags: u.Tags}, true
}

// Permission implements auth.Directory.
func (d Directory) Permission(user, vhost string) (auth.Permission, bool) {
	p, ok := d.State.View().Permission(user, vhost)
	if !ok {
		return auth.Permission{}, false
	}
	return auth.Permission{Configure: p.Configure, Write: p.Write, Read: p.Read}, true
}

// TopicPermission implements auth.Directory.
func (d Directory) TopicPermission(user, vhost, exchange string) (auth.TopicPermission, bool) {
	p, ok := d.State.View().TopicPermission(user, vhost, exchange)
	if !ok {
		return auth.TopicPermission{}, false
	}
	return auth.TopicPermission{Exchange: p.Exchange, Write: p.Write, Read: p.Read}, true
}
