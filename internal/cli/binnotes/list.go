package binnotes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/terminal"
)

// listTimeout ends the wait for a node that has frozen. A node gives up on the other nodes sooner.
const listTimeout = 20 * time.Second

// Scope chooses a part of the bin. An empty field means all.
type Scope struct {
	Vhost, Queue string
	ID           string
	Within       time.Duration // only the removals that have got messages so recently
}

func (s Scope) query() url.Values {
	query := url.Values{"vhost": {s.Vhost}, "queue": {s.Queue}, "id": {s.ID}}
	if s.Within > 0 {
		query.Set("within", strconv.FormatFloat(s.Within.Seconds(), 'f', 3, 64))
	}
	return query
}

// Listing is the response to GET /api/bin.
type Listing struct {
	Removals []api.Removal // newest first
	Time     time.Duration // for which the node keeps a removal; 0 if its bin is off
	Missing  string        // names the nodes that did not answer
	outlook  api.Outlook
}

// List returns the removals that the user may see. A broker without a bin answers with the status 404.
func List(ctx context.Context, node *nodeclient.Client, scope Scope) (Listing, error) {
	return get(ctx, node, scope.query())
}

func get(ctx context.Context, node *nodeclient.Client, query url.Values) (l Listing, err error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	answer := nodeclient.WithHeader{Body: &l.Removals}
	err = node.Do(ctx, http.MethodGet, "/api/bin?"+query.Encode(), nil, &answer)
	if err != nil {
		return l, nodeclient.WithoutURL(err)
	}
	l.Missing, l.outlook = answer.Header.Get(api.MissingNodesHeader), api.Outlook(answer.Header.Get(api.BinOutlookHeader))
	l.Time, err = time.ParseDuration(answer.Header.Get(api.BinTimeHeader) + "s")
	return l, err
}

// Contents says what a removal has, as in `the deleted queue "orders" with 5 messages`.
func Contents(r *api.Removal) string {
	messages := terminal.Counted(r.Messages, "message")
	switch {
	case r.Kind == api.RemovedDirectory:
		return fmt.Sprintf("the data that %s had before its reset", strings.Join(r.Nodes, ", "))
	case r.Reason == api.Changed && len(r.Objects) == 1 && !r.Objects[0].Deleted:
		return "the former settings of " + r.Objects[0].Text
	case r.Reason == api.Changed && len(r.Objects) == 1:
		return r.Objects[0].Text
	case r.Reason == api.Changed:
		return fmt.Sprintf("%s that %s has deleted or overwritten", Types(r.Objects), cmp.Or(operations[r.Operation], "a change"))
	case r.Kind == api.RemovedVhost:
		return fmt.Sprintf("the deleted virtual host %q with %s", r.Vhost, messages)
	case r.Reason == api.Deleted:
		return fmt.Sprintf("the deleted %s %q with %s", r.Kind, r.Queue, messages)
	case r.Reason == api.History && r.Messages == 0:
		return fmt.Sprintf("the empty history of the %s %q", r.Kind, r.Queue)
	case r.Reason == api.History:
		return fmt.Sprintf("%s from the history of the %s %q (%s)", messages, r.Kind, r.Queue, Fates(r))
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

var operations = map[string]string{"apply": "an apply", "import": "an import", "restore": "a restore", "migrate": "a migration"}

// Types counts some definitions by their types, as in "5 bindings, 1 policy".
func Types(objects []api.ChangedObject) string {
	counts := map[string]int64{}
	for _, o := range objects {
		counts[strings.ReplaceAll(o.Type, "-", " ")]++
	}
	var parts []string
	for _, noun := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, strings.Replace(terminal.Counted(counts[noun], noun), "policys", "policies", 1))
	}
	return strings.Join(parts, ", ")
}

// IsAccess reports whether a definition is a user or a permission.
func IsAccess(o *api.ChangedObject) bool {
	return o.Type == "user" || strings.HasSuffix(o.Type, "permission")
}

// Fates says how the messages of a history have left, as in "5 expired, 2 rejected". It leaves out the number if there is only one way.
func Fates(r *api.Removal) string {
	var parts []string
	for _, fate := range slices.Sorted(maps.Keys(r.Fates)) {
		word := strings.ReplaceAll(fate, "_", " ")
		if len(r.Fates) > 1 {
			word = terminal.Number(r.Fates[fate]) + " " + word
		}
		parts = append(parts, word)
	}
	return strings.Join(parts, ", ")
}

// Gaps returns a sentence for each reason why a removal lacks messages.
func Gaps(r *api.Removal) (sentences []string) {
	lacking := terminal.Counted(r.NotKept, "message")
	switch {
	case r.NotKept > 0 && r.Reason == api.History:
		since := r.CompleteSince.Local().Format(time.DateTime)
		sentences = append(sentences, fmt.Sprintf("The history of %q is complete only since %s. The bin had no room for %s before that.", r.Queue, since, lacking))
	case r.NotKept > 0:
		sentences = append(sentences, fmt.Sprintf("The removal %s has lost its oldest %s to the quota of its virtual host.", r.ID, lacking))
	}
	switch {
	case r.Incomplete && r.Reason == api.History:
		sentences = append(sentences, fmt.Sprintf("A node has crashed, so the history of %q may lack the messages of the second before that.", r.Queue))
	case r.Incomplete:
		sentences = append(sentences, fmt.Sprintf("A failure interrupted the removal %s, so the bin has only some of its messages.", r.ID))
	}
	return sentences
}

// Clock formats a time of a removal in the local zone.
func Clock(t time.Time) string { return t.Local().Format("2006-01-02 15:04") }
