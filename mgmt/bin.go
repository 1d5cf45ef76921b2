package mgmt

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/preview"
)

var binInputs = []input{
	{name: "vhost", kind: "string", doc: "Only the removals of this virtual host, which need not exist any more"},
	{name: "queue", kind: "string", doc: "Only the removals of the queues and exchanges with this name"},
	{name: "id", kind: "string", doc: "Only the removal with this ID"},
	{name: "within", kind: "number", doc: "Only the removals that have got messages in the last so many seconds"},
	{name: "outlook", kind: "boolean", doc: "List nothing. With vhost and queue, the header Amqpd-Bin-Outlook says whether a purge would be kept: room, no-room or nothing"},
}

var undoInputs = []input{
	{name: "to", kind: "string", doc: "A queue for the messages, or a stream for those of a stream, which is declared if it is missing; default: where they came from"},
	{name: "vhost", kind: "string", doc: "The virtual host of that queue, or another name for a deleted virtual host; default: the removal's own"},
	{name: "access", kind: "boolean", doc: "Also bring back users and permissions"},
	conditionsInput,
}

var changedObjectMembers = []input{
	{name: "type", kind: "string", doc: "vhost, user, permission, topic-permission, global-parameter, parameter, policy, operator-policy, exchange, queue or binding"},
	{name: "vhost", kind: "string", doc: "Its virtual host, or empty"},
	{name: "name", kind: "string", doc: "Its name; for a binding the destination, and for a permission the user"},
	{name: "text", kind: "string", doc: "Names it for people"},
	{name: "deleted", kind: "boolean", doc: "Whether the change has deleted it, as opposed to overwriting it"},
	{name: "was", kind: "object", doc: "Its settings before the change, without passwords and secrets; only in a list for one ID"},
	{name: "is", kind: "object", doc: "The same for now, if it exists"},
}

var undoPreviewSchema = resourceSchema{
	name: "UndoPreview",
	shown: []input{
		{name: "warnings", kind: "array", doc: "A sentence for each way in which the old definitions cost replicas or messages", required: true},
		{name: "declared", kind: "integer", doc: "The definitions that the undo would restore", required: true},
		{name: "skipped", kind: "array", doc: "A sentence for each definition that would stay in the bin", required: true},
		{name: "needs_access", kind: "integer", doc: "Those of the skipped definitions that return with access", required: true},
		{name: "paused", kind: "array", doc: "The links that would return paused", required: true},
	},
	get: []string{"POST /api/bin/{id}/preview"},
}

var removalSchema = resourceSchema{
	name: "Removal",
	shown: []input{
		{name: "id", kind: "string", doc: "Names the removal on every node", required: true},
		{name: "reason", kind: "string", doc: "purged, discarded, deleted, history, changed, limit-lowered, dead-letters, reset or undefined", required: true},
		{name: "kind", kind: "string", doc: "The type of the object that had the messages, such as queue, stream, exchange, vhost or directory; definitions for a change", required: true},
		{name: "vhost", kind: "string", doc: "The virtual host, or empty if it is not known", required: true},
		{name: "queue", kind: "string", doc: "The name of the queue or exchange, or empty", required: true},
		{name: "messages", kind: "integer", doc: "The messages that it keeps. An undo leaves out those with the fate acked, unless its filter names that fate", required: true},
		{name: "bytes", kind: "integer", doc: "The size of their bodies"},
		{name: "user", kind: "string", doc: "Who asked for the removal, or empty if that is not known"},
		{name: "at", kind: "string", doc: "When its newest messages were removed, in RFC 3339"},
		{name: "until", kind: "string", doc: "When it leaves the bin at the latest, in RFC 3339"},
		{name: "nodes", kind: "array", doc: "The nodes that keep it"},
		{name: "not_kept", kind: "integer", doc: "The messages that it lacks for want of room"},
		{name: "fates", kind: "object", doc: "For a history, the number of its messages for each way in which they left, such as expired or unroutable; otherwise empty"},
		{name: "complete_since", kind: "string", doc: "For a history, the time after which it lacks no message for want of room; otherwise when the removal began; in RFC 3339"},
		{name: "incomplete", kind: "boolean", doc: "Whether a failure has kept some of its messages from reaching the bin"},
		{name: "vhost_replaced", kind: "boolean", doc: "Whether the name of its virtual host now belongs to a new one"},
		{name: "steps", kind: "array", doc: "For the directory of a reset, the commands that bring its messages back; otherwise empty"},
		{name: "objects", kind: "array", doc: "The definitions that a change has deleted or overwritten, or the links and permissions of a deleted virtual host", members: changedObjectMembers},
		{name: "added", kind: "array", doc: "The first definitions that an operation has added, which an undo leaves alone", members: changedObjectMembers},
		{name: "operation", kind: "string", doc: "The kind of the operation that has made a change, such as apply or import, or empty"},
		{name: "by_client", kind: "boolean", doc: "Whether the change has what one user has removed over a messaging protocol within a minute"},
	},
	list: []string{"GET /api/bin"},
}

var undoneSchema = resourceSchema{
	name: "UndoResult",
	shown: []input{
		{name: "returned", kind: "integer", doc: "The messages that are back in a queue", required: true},
		{name: "expired", kind: "integer", doc: "Those of them whose TTL had run out, so that their queue dead-letters them at once"},
		{name: "damaged", kind: "integer", doc: "The messages that could not be read"},
		{name: "declared", kind: "integer", doc: "The queues, bindings and other definitions that are restored"},
		{name: "retained", kind: "integer", doc: "The retained messages of a virtual host that are back"},
		{name: "rolled_back", kind: "integer", doc: "The messages that do not return, because their rollback was confirmed meanwhile"},
		{name: "duplicates", kind: "integer", doc: "The messages that stay in the bin, because their queue knows their deduplication keys"},
		{name: "duplicate_keys", kind: "array", doc: "The first few of those keys"},
		{name: "left", kind: "integer", doc: "The messages that are still in the bin, for example because they found no room"},
		{name: "problems", kind: "array", doc: "Why the undo has to be repeated"},
		{name: "skipped", kind: "array", doc: "A sentence for each definition that is still in the bin"},
		{name: "needs_access", kind: "integer", doc: "Those of the skipped definitions that return with access"},
		{name: "continued", kind: "boolean", doc: "Whether the undo has only continued an interrupted replay, and so has left out the messages that came since"},
		{name: "paused", kind: "array", doc: "The links that are back, and wait to be resumed"},
		{name: "added", kind: "array", doc: "The first definitions that the operation had added, and that stay", members: changedObjectMembers},
		{name: "permissions", kind: "array", doc: "What users were allowed in a virtual host that release 0.10.0 has deleted. The undo does not grant them", members: []input{
			{name: "user", kind: "string", doc: "The user"},
			{name: "configure", kind: "string", doc: "The pattern of the configure permission"},
			{name: "write", kind: "string", doc: "The pattern of the write permission"},
			{name: "read", kind: "string", doc: "The pattern of the read permission"},
		}},
	},
	get: []string{"POST /api/bin/{id}/undo"},
}

// binUser describes the caller to the broker, which checks all rights in the bin itself.
func (c *call) binUser() broker.BinUser {
	return broker.BinUser{
		Who:           c.requester(),
		Administrator: c.isAdministrator(),
		Policymaker:   c.tags.Has(auth.Policymaker),
		Monitor:       c.isMonitor(),
		Outside:       c.user.Outside.Decides(),
		Agent: func(vhost string) (*broker.Agent, error) {
			return c.s.broker.AsUser(c.requester(), c.user, c.peer(), vhost)
		},
	}
}

// getBin handles GET /api/bin. The response is a plain list, so headers carry what concerns the list as a whole.
func getBin(c *call) error {
	scope := broker.BinScope{Vhost: cmp.Or(c.query("vhost"), c.r.Header.Get("X-Vhost")), Name: c.query("queue")}
	if text := c.query("within"); text != "" {
		within, err := time.ParseDuration(text + "s")
		if err != nil || within < time.Millisecond {
			return badRequest("within must be a number of seconds, and at least 0.001")
		}
		scope.Within = within.Milliseconds()
	}
	c.w.Header().Set(api.BinTimeHeader, strconv.FormatFloat(c.s.broker.BinTime().Seconds(), 'f', -1, 64))
	if c.query("outlook") == "true" {
		c.w.Header().Set(api.BinOutlookHeader, string(c.s.broker.BinOutlook(c.binUser(), scope.Vhost, scope.Name)))
		return c.marshalled([]api.Removal{})
	}
	removals, missing := c.s.broker.Removals(c.binUser(), scope, c.query("id"))
	for i := range removals {
		fillLists(&removals[i])
	}
	if len(missing) > 0 {
		c.w.Header().Set(api.MissingNodesHeader, strings.Join(missing, ", "))
	}
	return c.marshalled(removals)
}

// undoRemoval handles POST /api/bin/{id}/undo. The undo takes as long as it needs, and stops if the client leaves.
func undoRemoval(c *call) error {
	to, err := c.undoRequest()
	if err != nil {
		return err
	}
	ctx, cancel := c.withoutTimeouts()
	defer cancel()
	done, err := c.s.broker.Undo(ctx, c.binUser(), c.path("id"), to)
	if err != nil {
		return binError(err)
	}
	done.Problems, done.Keys, done.Skipped = orEmpty(done.Problems), orEmpty(done.Keys), orEmpty(done.Skipped)
	done.Paused, done.Added, done.Permissions = orEmpty(done.Paused), orEmpty(done.Added), orEmpty(done.Permissions)
	shortfall := done.Shortfall()
	if shortfall == "" {
		return c.marshalled(done)
	}
	return c.respondJSON(http.StatusConflict, struct {
		incomplete
		api.Undone
	}{incomplete{"incomplete", shortfall}, done})
}

// incomplete is what a result has besides its counts if the request has done only a part of its work.
type incomplete struct {
	Error  string `json:"error"`
	Reason string `json:"reason"`
}

func (c *call) respondJSON(status int, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return c.respond(status, func(e *encoder) { jsonshape.JSONText(text).Write(e, nil) })
}

func fillLists(r *api.Removal) {
	r.Steps, r.Objects, r.Added = orEmpty(r.Steps), orEmpty(r.Objects), orEmpty(r.Added)
}

// orEmpty returns a list that JSON shows as [] and not as null.
func orEmpty[T any](list []T) []T { return append([]T{}, list...) }

// previewUndo handles POST /api/bin/{id}/preview. An old policy or argument can drop messages like a new one.
func previewUndo(c *call) error {
	to, err := c.undoRequest()
	if err != nil {
		return err
	}
	trial, done, err := c.s.broker.TryUndo(c.binUser(), c.path("id"), to)
	if err != nil {
		return binError(err)
	}
	if err := c.takeTurn(); err != nil {
		return err
	}
	p := preview.Of(preview.Change{Trial: trial, Vhosts: trial.Vhosts, Counts: c.presentCounts()})
	return c.marshalled(api.UndoPreview{
		Warnings: orEmpty(p.Warnings()), Declared: done.Declared, Skipped: orEmpty(done.Skipped), NeedsAccess: done.NeedsAccess, Paused: orEmpty(done.Paused),
	})
}

// undoRequest reads the body of an undo. An empty name is refused, because it usually comes from an unset variable, and the
// messages would go back to consumers that were not meant to get them.
func (c *call) undoRequest() (to broker.UndoRequest, err error) {
	b, err := c.body()
	if err != nil {
		return to, err
	}
	if to.Only, err = c.changeConditions(b, undoInputs); err != nil {
		return to, err
	}
	for key, field := range map[string]*string{"to": &to.To, "vhost": &to.Vhost} {
		*field, err = b.text(key, "")
		if err != nil {
			return to, err
		}
		if _, isGiven := b[key]; isGiven && *field == "" {
			return to, badRequest("%s cannot be empty; leave it out for the default", key)
		}
	}
	to.Access, err = b.flag("access", false)
	return to, err
}

// withoutTimeouts lets a request work for any time. The context ends when the client leaves or the server stops.
func (c *call) withoutTimeouts() (context.Context, context.CancelFunc) {
	_ = c.control.SetReadDeadline(time.Time{})  // its expiry would cancel the request
	_ = c.control.SetWriteDeadline(time.Time{}) // and so would this one over HTTP/2
	ctx, cancel := context.WithCancel(c.r.Context())
	go func() {
		select {
		case <-c.s.stopping:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// forgetRemoval handles DELETE /api/bin/{id}.
func forgetRemoval(c *call) error {
	b, err := c.body()
	if err != nil {
		return err
	}
	conditions, err := c.changeConditions(b, []input{conditionsInput})
	if err != nil {
		return err
	}
	if !conditions.IsEmpty() {
		return c.forgetInRemoval(conditions)
	}
	if _, err := c.s.broker.ForgetRemoval(c.binUser(), c.path("id")); err != nil {
		return binError(err)
	}
	return c.noContent()
}

// forgetInRemoval erases the matches in the path's removal.
func (c *call) forgetInRemoval(conditions broker.Conditions) error {
	if conditions.Removal != "" && conditions.Removal != c.path("id") {
		return badRequest("the filter names another removal than the path")
	}
	vhost, err := c.s.broker.VhostOfRemoval(c.binUser(), c.path("id"))
	if err != nil {
		return binError(err)
	}
	conditions.Removal = c.path("id")
	return c.erase(vhost, conditions)
}

// binError converts an error of an undo or of forgetting. Unlike RabbitMQ's routes, it says which permission is missing.
func binError(err error) error {
	var refusal *amqp.Error
	switch {
	case errors.As(err, &refusal) && refusal.Code == amqp.CodeAccessRefused:
		return unauthorised(refusal.Text)
	case errors.Is(err, broker.ErrUnavailable), errors.Is(err, broker.ErrPaused):
		return &apiError{http.StatusServiceUnavailable, "service_unavailable", str(err.Error())}
	}
	return importError(err)
}
