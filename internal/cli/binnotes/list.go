package binnotes

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/terminal"
)

// listTimeout ends the wait for a node that has frozen. A node gives up on the other nodes sooner.
const listTimeout = 20 * time.Second

// Scope chooses a part of the bin. An empty field means all.
type Scope struct{ Vhost, Queue string }

// Listing is the response to GET /api/bin.
type Listing struct {
	Removals []api.Removal // newest first
	Time     time.Duration // for which the node keeps a removal; 0 if its bin is off
	Missing  string        // names the nodes that did not answer
}

// List returns the removals that the user may see. A broker without a bin answers with the status 404.
func List(ctx context.Context, node *nodeclient.Client, scope Scope) (l Listing, err error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	query := url.Values{"vhost": {scope.Vhost}, "queue": {scope.Queue}}
	answer := nodeclient.WithHeader{Body: &l.Removals}
	err = node.Do(ctx, http.MethodGet, "/api/bin?"+query.Encode(), nil, &answer)
	if err != nil {
		return l, nodeclient.WithoutURL(err)
	}
	l.Missing = answer.Header.Get(api.MissingNodesHeader)
	l.Time, err = time.ParseDuration(answer.Header.Get(api.BinTimeHeader) + "s")
	return l, err
}

// Contents says what a removal has, as in `the deleted queue "orders" with 5 messages`.
func Contents(r *api.Removal) string {
	messages := terminal.Counted(r.Messages, "message")
	switch {
	case r.Kind == api.RemovedDirectory:
		return fmt.Sprintf("the data that %s had before its reset", strings.Join(r.Nodes, ", "))
	case r.Kind == api.RemovedVhost:
		return fmt.Sprintf("the deleted virtual host %q with %s", r.Vhost, messages)
	case r.Reason == api.Deleted:
		return fmt.Sprintf("the deleted %s %q with %s", r.Kind, r.Queue, messages)
	case r.Reason == api.LimitLowered:
		return fmt.Sprintf("%s that a lowered limit dropped from %q", messages, r.Queue)
	case r.Reason == api.DeadLetters && r.Kind == api.RemovedExchange:
		return fmt.Sprintf("%s of %q that no queue took", terminal.Counted(r.Messages, "delayed message"), r.Queue)
	case r.Reason == api.DeadLetters:
		return fmt.Sprintf("%s of %q that no queue took", terminal.Counted(r.Messages, "dead letter"), r.Queue)
	case r.Queue == "":
		return fmt.Sprintf("%s whose %s is not known", messages, r.Kind)
	}
	return fmt.Sprintf("%s %s from %q", messages, r.Reason, r.Queue)
}

// Clock formats a time of a removal in the local zone.
func Clock(t time.Time) string { return t.Local().Format("2006-01-02 15:04") }
