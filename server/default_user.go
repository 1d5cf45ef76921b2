package server

import (
	"log/slog"

	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
)

// resetDefaultUser applies default-user-reset. An existing user keeps its tags and permissions.
func resetDefaultUser(b *broker.Broker, o *broker.Options, log *slog.Logger) error {
	d, view := o.Default, b.Definitions()
	user := meta.User{Name: d.User, Tags: d.Tags}
	old, exists := view.User(d.User)
	if exists {
		if auth.VerifyPassword(auth.User{PasswordHash: old.PasswordHash, HashingAlgorithm: old.HashingAlgorithm}, d.Password) {
			return nil
		}
		user.Tags = old.Tags
	}
	var err error
	user.HashingAlgorithm, user.PasswordHash, err = auth.HashPassword(o.PasswordHashing, d.Password)
	if err != nil {
		return err
	}
	commands := []meta.Command{meta.PutUser{User: user}}
	if _, found := view.Vhost(d.Vhost); found && !exists {
		commands = append(commands, meta.PutPermission{Permission: meta.Permission{
			User: d.User, Vhost: d.Vhost, Configure: d.Permission.Configure, Write: d.Permission.Write, Read: d.Permission.Read,
		}})
	}
	log.Info("default-user-reset: setting the user's password to default-pass", "user", d.User, "new_user", !exists)
	return b.Apply(meta.Batch{Commands: commands})
}
