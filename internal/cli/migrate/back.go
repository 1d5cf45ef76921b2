package migrate

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/api/statekinds"
	"amqpd/internal/cli/migrate/mover"
	"amqpd/internal/cli/operation"
)

// This file has what differs for the messages of migrate --to, whose source is the call's node and whose target is a RabbitMQ.

// connectBack gives the mover a user on each broker. That on the target can publish messages with any user_id.
func (m *migration) connectBack(ctx context.Context, address string) error {
	login, err := m.addMover(ctx)
	if err != nil {
		return err
	}
	target, _ := url.Parse(m.To) // it has been checked
	target.User = login
	// The address is only what this node says of itself, and behind a port mapping it may lead to another broker, even to
	// the target. So the source gets a password of its own, with which the mover can log in nowhere else.
	password := rand.Text()
	m.mover.Target, m.mover.Source = target.String(), "amqp://"+url.UserPassword(moverName, password).String()+"@"+address
	err = m.Put(nodeclient.Path("users", moverName), object{"password": password, "tags": ""})
	if err != nil {
		return err
	}
	for vhost := range m.from.vhosts() {
		err = m.Put(nodeclient.Path("permissions", vhost, moverName), allPermissions)
		if err != nil {
			return err
		}
	}
	err = mover.CheckLogin(ctx, "target", m.mover.Target)
	if err != nil && m.isUnverified {
		return operation.Misused(fmt.Sprintf("%s seem to lead to two different brokers, because a user that was created over HTTP cannot log in (%v); "+
			"nothing was changed. If that is one broker without internal users, give the user of --to all permissions", m.describeURLs(), err))
	}
	if errors.Is(err, mover.ErrLogin) { // it may not use its internal users
		m.mover.Target = m.To
		fmt.Fprintf(m.Err, "Warning: the target does not let the user '%s' log in, so the user of --to publishes. It needs all permissions, "+
			"and the tag impersonator for messages with another user_id\n", moverName)
	}
	return nil
}

// survey returns the state of queues on the source. A dry run of --to has no user to ask with, but amqpd's statistics are current.
func (m *migration) survey(ctx context.Context, vhost string, names []string) (states []mover.State, err error) {
	if !m.back || !m.DryRun {
		return m.mover.Survey(ctx, vhost, names)
	}
	for _, name := range names {
		q := m.from.queues[queueKey{vhost, name}]
		state := mover.State{Ready: q.Ready}
		if q.Consumers > 0 {
			state.Err = mover.ErrConsumers
		}
		states = append(states, state)
	}
	return states, nil
}

// nameStaying records the messages that cannot go back, besides those of countStaying.
func (m *migration) nameStaying(exported []archive.Source) {
	for _, s := range exported {
		if !s.InTable() || s.Messages == 0 {
			continue
		}
		holder := statekinds.HolderOf(s)
		line := fmt.Sprintf("%s: %d cannot go to RabbitMQ; %s", s, s.Messages, holder.Kinds()[0].Advice)
		if holder == statekinds.Sessions { // they are no messages
			fmt.Fprintln(m.Err, "Warning:", line)
		} else {
			m.staying = append(m.staying, line)
		}
	}
}

// urlUsers returns the names of the users in --to and --to-http.
func (m *migration) urlUsers() (names []string) {
	for _, address := range []string{m.To, m.ToHTTP} {
		u, _ := url.Parse(address)                              // it has been checked
		names = append(names, cmp.Or(u.User.Username(), guest)) // the default of AMQP URLs
	}
	return names
}
