package refusal

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

func TestOf(t *testing.T) {
	const declare = amqp.MethodQueueDeclare
	for _, c := range []struct {
		e    *amqp.Error
		want string
	}{
		{amqp.NotFound(amqp.MethodBasicPublish, "no exchange 'node's' in vhost 'node'"), "not_found exchange node's"},
		{amqp.NotFound(declare, "no queue 'q' in vhost '/'"), "probed_absent queue q"},
		{Received(amqp.NotFound(declare, "home node 'n' of durable queue 'q' in vhost '/' is down")), "unavailable queue q"},
		{Received(amqp.NotFound(0, "no queue 'a' home node b' in vhost '/'")), "not_found queue a"},
		{Received(amqp.AccessRefused(0, "queue 'q' in vhost '/' in exclusive use")), "in_use queue q"},
		{Received(amqp.InternalError()), "internal_error"},
		{amqp.ConnectionForced("any text").Because(amqp.CauseShutdown), "node_stops"},
		{amqp.ConnectionForced("broker forced connection closure, says the operator"), "closed_by_operator"},
		{amqp.PreconditionFailed(0, "wrong user-id").Because(amqp.CausePermission), "invalid_request"},
		{(&amqp.FrameError{Kind: amqp.FrameTooLarge}).Close(), "too_large"},
		{protocol.ErrInDoubt, "message_nacked"},
		{protocol.ErrExpired, "token_expired"},
		{protocol.ErrSilent, "missed_heartbeats"},
	} {
		r := Of(c.e)
		if got := strings.TrimSpace(fmt.Sprintln(r.Reason, r.Kind, r.Object)); got != c.want {
			t.Errorf("%v is %q, want %q", c.e, got, c.want)
		}
	}
}

func TestEveryCauseHasAReason(t *testing.T) {
	source, err := os.ReadFile("../../../amqp/errors.go")
	if err != nil {
		t.Fatal(err)
	}
	if declared := regexp.MustCompile(` Cause = "`).FindAll(source, -1); len(declared) != len(causes) {
		t.Errorf("package amqp has %d causes, and the table has %d", len(declared), len(causes))
	}
}
