package findings

import (
	"fmt"
	"strings"
)

// failingAttempts is how often a message of an HTTP shovel must have failed before that is a finding. With the shovel's
// pauses, that takes about eight seconds.
const failingAttempts = 5

// ofEndpoint returns the finding of a running HTTP shovel whose endpoint does not take its messages, or nil.
func ofEndpoint(l *Link) *Finding {
	if l.State != "running" || l.Paused || l.Details["dest_protocol"] != "http" {
		return nil
	}
	if l.Blocked != "" {
		return kindEndpoint.found(Critical, "The shovel moves no messages: "+l.Blocked,
			"Its messages wait in the queue, and the shovel keeps trying. "+remedyForOutage(l))
	}
	attempts, answer := l.Counters["failing_attempts"], l.Details["failing_answer"]
	if attempts < failingAttempts {
		return nil
	}
	failure := fmt.Sprintf("the message %s has failed %s, last with %s", quoted(l.Details["failing_message_id"]), plural(attempts, "time"), answer)
	if remedy := remedyForRefusal(answer); remedy != "" {
		return kindEndpoint.found(Critical, "The endpoint refuses the shovel: "+failure, remedy+" The messages wait in the queue, and the shovel keeps trying.")
	}
	return kindFailingMessage.found(Warning, "The endpoint does not accept a message: "+failure,
		"The shovel keeps trying, and with a concurrency of 1 all later messages wait. Fix the endpoint. Or give the queue a dead-letter queue, "+
			"and either set a delivery limit or list this status in the shovel's dest-dead-letter-on.")
}

// remedyForOutage returns the advice for an endpoint that seems to be down. A shovel that posts one message at a time cannot tell
// an outage from a message that crashes the endpoint, so the advice names the message that has failed for the longest time.
func remedyForOutage(l *Link) string {
	if strings.Contains(l.Blocked, "x509:") {
		return "Check the endpoint's certificate. If a private CA has signed the certificate, name that CA as cacertfile in the setting link-tls."
	}
	remedy := "Check that the endpoint runs, that this node can reach it, and that it answers within dest-timeout."
	if l.Counters["failing_attempts"] >= failingAttempts {
		remedy += " If the endpoint serves other clients, the message " + quoted(l.Details["failing_message_id"]) + " may crash it or take too long."
	}
	return remedy
}

// remedyForRefusal returns the advice for an answer that is usually about the shovel and not about one message, or else "".
func remedyForRefusal(answer string) string {
	status, _, _ := strings.Cut(answer, " ")
	switch {
	case status == "401", status == "403", status == "407":
		return "Check the token in the shovel's dest-headers, and its dest-signing-secret."
	case status == "404", status == "405", status == "410":
		return "Check the URL in the shovel's dest-uri, and that it takes a POST."
	case strings.HasPrefix(status, "3"):
		return "A shovel follows no redirect, so put the final URL into its dest-uri."
	}
	return ""
}
