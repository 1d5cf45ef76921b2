package broker

import (
	"crypto/rand"
	"fmt"
	"slices"

	"amqpd/broker/auth"
	"amqpd/cluster/meta"
)

// isNew tells whether nothing was ever defined, or everything is gone.
func isNew(v *meta.View) bool {
	n := v.Counts()
	return n.Vhosts == 0 && n.Users == 0
}

// first gives the one command of a first start. A crash leaves all of it or nothing.
func (b *Broker) first() (meta.Command, error) {
	d := &b.o.Default
	users, vhosts, err := b.definedInFiles()
	if err != nil {
		return nil, err
	}
	noUser := users || d.NoUser
	if err := b.checkPassword(d.Password); err != nil && !noUser {
		return nil, fmt.Errorf("first start: user %s: %w", d.User, err)
	}
	algorithm, hash, err := auth.HashPassword(b.tuned.Load().PasswordHashing, d.Password)
	if err != nil {
		return nil, fmt.Errorf("first start: %w", err)
	}
	commands := meta.First(b.o.NodeName, "amqpd-cluster-id-"+rand.Text(), hash, algorithm)
	for i, c := range commands {
		switch c := c.(type) {
		case meta.PutVhost:
			c.Vhost.Name = d.Vhost
			commands[i] = c
		case meta.PutUser:
			c.User.Name, c.User.Tags = d.User, d.Tags
			commands[i] = c
		case meta.PutPermission:
			c.Permission.User, c.Permission.Vhost = d.User, d.Vhost
			if p := d.Permission; p != nil {
				c.Permission.Configure, c.Permission.Write, c.Permission.Read = p.Configure, p.Write, p.Read
			}
			commands[i] = c
		}
	}
	commands = append(commands, firstLimits(b.o.VhostLimits, d.Vhost)...)
	return meta.Batch{Commands: slices.DeleteFunc(commands, func(c meta.Command) bool {
		switch c.(type) {
		case meta.PutVhost, meta.PutVhostLimit:
			return users && vhosts
		case meta.PutUser, meta.PutPermission:
			return noUser
		}
		return false
	})}, nil
}
