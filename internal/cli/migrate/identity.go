package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/migrate/mover"
	"amqpd/internal/cli/operation"
)

// A migration lists and verifies the queues over HTTP, and moves their messages over AMQP. If the two URLs led to two
// brokers, it would empty or fill the wrong one, and could still find everything in order. Names prove nothing here,
// because a staging broker often has the same names as production.

// probeWait is how long the node behind the HTTP URL may take to learn of a queue that was declared on another node.
const probeWait = 3 * time.Second

// errProbeUnseen means that the HTTP API lacks a queue that exists behind the AMQP URL.
var errProbeUnseen = errors.New("the queue is not there")

// checkOtherBroker fails unless the other broker's AMQP URL lets its user in, and leads to the same cluster as its HTTP URL.
// It declares a temporary queue over AMQP, and looks that queue up over HTTP.
func (m *migration) checkOtherBroker(ctx context.Context) error {
	role, amqpURL, api := "source", m.From, m.source
	if m.back {
		role, amqpURL, api = "target", m.To, m.target
	}
	err := explainLogin(amqpURL, mover.CheckLogin(ctx, role, amqpURL))
	if err != nil {
		return err
	}
	var vhosts []struct{ Name string }
	err = api.Do(ctx, http.MethodGet, "/api/vhosts?columns=name", nil, &vhosts)
	if err != nil {
		return fmt.Errorf("the %s: %w", role, err)
	}
	var firstErr error
	for _, vhost := range vhosts { // the user may lack permissions in some
		err := m.probe(ctx, api, role, amqpURL, vhost.Name)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errProbeUnseen):
			return operation.Misused(m.describeURLs() + " lead to two different brokers; nothing was changed")
		}
		firstErr = cmp.Or(firstErr, fmt.Errorf("in vhost '%s': %w", vhost.Name, err))
	}
	if m.back { // the user of --to needs no permissions, because the mover's own user publishes
		m.isUnverified = true
		if m.DryRun {
			m.warn("the user of --to can declare no queue, so only the real run verifies that %s lead to one broker", m.describeURLs())
		}
		return nil
	}
	return operation.Fail(operation.ExitUnavailable, "cannot verify that %s lead to one broker; nothing was changed.\n"+
		"That needs a temporary queue in one of its virtual hosts, and so the configure permission: %v",
		m.describeURLs(), cmp.Or(firstErr, errors.New("it has no virtual host")))
}

// probe declares a queue in one virtual host over AMQP, and waits until api shows the queue.
func (m *migration) probe(ctx context.Context, api *nodeclient.Client, role, amqpURL, vhost string) error {
	queue, remove, err := mover.DeclareProbe(ctx, role, amqpURL, vhost)
	if err != nil {
		return err
	}
	defer remove()
	isMissing := false
	err = m.Wait(probeWait, func() (bool, error) {
		err := api.Do(ctx, http.MethodGet, nodeclient.Path("queues", vhost, queue)+"?columns=name", nil, nil)
		isMissing = nodeclient.HasStatus(err, http.StatusNotFound)
		if isMissing {
			return false, nil
		}
		return true, err
	})
	if isMissing {
		return errProbeUnseen
	}
	return err
}

// describeURLs names the other broker's two URLs, without their passwords.
func (m *migration) describeURLs() string {
	if m.back {
		return fmt.Sprintf("--to (%s) and --to-http (%s)", hostOf(m.To, "amqp"), hostOf(m.ToHTTP, "http"))
	}
	return fmt.Sprintf("--from (%s) and --from-http (%s)", hostOf(m.From, "amqp"), hostOf(m.FromHTTP, "http"))
}
