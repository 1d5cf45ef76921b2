package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"amqpd/internal/archive"
	"amqpd/internal/holdings"
	"amqpd/migrate"
)

// This file has what differs for the messages of migrate --to, whose source is the call's node and whose target is a RabbitMQ.

// connectBack gives the mover a user on each broker. That on the target can publish messages with any user_id.
func (m *migration) connectBack(ctx context.Context) error {
	address, err := m.ownAddress()
	if err != nil {
		return err
	}
	login, err := m.addMover(ctx)
	if err != nil {
		return err
	}
	target, _ := url.Parse(m.text("to")) // it has been checked
	target.User = login
	m.mover.Target, m.mover.Source = target.String(), "amqp://"+login.String()+"@"+address
	m.mover.StoredBytes = m.storedBytes
	password, _ := login.Password()
	err = m.put(path("users", mover), object{"password": password, "tags": ""})
	if err != nil {
		return err
	}
	for vhost := range m.from.vhosts() {
		err = m.put(path("permissions", vhost, mover), permission{Configure: ".*", Write: ".*", Read: ".*"})
		if err != nil {
			return err
		}
	}
	if errors.Is(migrate.CheckLogin(ctx, m.mover.Target), migrate.ErrLogin) { // it may not use its internal users
		m.mover.Target = m.text("to")
		fmt.Fprintf(m.Err, "Warning: the target does not let the user '%s' log in, so the user of --to publishes. It needs all permissions, "+
			"and the tag impersonator for messages with another user_id\n", mover)
	}
	return nil
}

// survey returns the state of queues on the source. A dry run of --to has no user to ask with, but amqpd's statistics are current.
func (m *migration) survey(ctx context.Context, vhost string, names []string) (states []migrate.State, err error) {
	if !m.back || !m.flag("dry-run") {
		return m.mover.Survey(ctx, vhost, names)
	}
	for _, name := range names {
		q := m.from.queues[queueKey{vhost, name}]
		state := migrate.State{Ready: q.Ready}
		if q.Consumers > 0 {
			state.Err = migrate.ErrConsumers
		}
		states = append(states, state)
	}
	return states, nil
}

// awaitStatistics waits until the target reports the policies of its queues. Only they show how it has decided a tie
// with a policy of its own, and so which limits apply.
func (m *migration) awaitStatistics(ctx context.Context) error {
	return poll(ctx, statisticsAge, func() (bool, error) {
		all, err := readPlaced(ctx, m.target)
		return !slices.ContainsFunc(all, func(p placed) bool { return !p.reported() }), err
	})
}

// storedBytes implements migrate.Mover.StoredBytes. Statistics from before an interrupted run would show room that the
// queue does not have, and it would then drop its oldest messages.
func (m *migration) storedBytes(ctx context.Context, q migrate.Queue, length int) (int, error) {
	var listed listedQueue
	err := poll(ctx, 2*statisticsAge, func() (bool, error) {
		var all []listedQueue
		err := m.target.do(ctx, http.MethodGet, "/api/queues?columns=vhost,name,messages_ready,message_bytes_ready", nil, &all)
		i := slices.IndexFunc(all, func(one listedQueue) bool { return one.Vhost == q.Vhost && one.Name == q.Name })
		if i >= 0 {
			listed = all[i]
		}
		return listed.Ready >= length, err
	})
	if err == nil && listed.Ready < length {
		err = errors.New("it has a limit in bytes on the target, whose statistics do not show how full it is")
	}
	return listed.Bytes, err
}

// unfit returns why a queue that the target already has must not get the messages of the source's.
func unfit(from, to *listedQueue) error {
	switch {
	case to.Type == "stream":
		return errors.New("it is a stream on the target")
	case from.Durable && !to.Durable:
		return errors.New("it is not durable on the target, which would lose its messages at a restart; delete it there, and pass --overwrite")
	}
	return nil
}

// nameStaying records the messages that cannot go back, besides those of countStaying.
func (m *migration) nameStaying(exported []archive.Source) {
	for _, s := range exported {
		if !s.InTable() || s.Messages == 0 {
			continue
		}
		holder := holdings.HolderOf(s)
		line := fmt.Sprintf("%s: %d cannot go to RabbitMQ; %s", s, s.Messages, holder.Kinds()[0].Advice)
		if holder == holdings.Sessions { // they are no messages
			fmt.Fprintln(m.Err, "Warning:", line)
		} else {
			m.staying = append(m.staying, line)
		}
	}
}

// checkTarget fails unless --to and --to-http lead to a broker that lets their users in.
func (m *migration) checkTarget(ctx context.Context) error {
	err := migrate.CheckLogin(ctx, m.text("to"))
	if err != nil {
		return fail(exitUnavailable, "cannot log in at %s: %s", hostOf(m.text("to"), "amqp"), err)
	}
	return nil
}

// urlUsers returns the names of the users in --to and --to-http.
func (m *migration) urlUsers() (names []string) {
	for _, flag := range []string{"to", "to-http"} {
		u, _ := url.Parse(m.text(flag))                           // it has been checked
		names = append(names, cmp.Or(u.User.Username(), "guest")) // the default of AMQP URLs
	}
	return names
}
