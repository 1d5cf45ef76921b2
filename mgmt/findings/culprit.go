package findings

import (
	"strings"

	"amqpd/internal/broker"
)

// naming sets the summary and the advice of a finding that blames a client. texts gets the words for that client, such as
// “the consumer “billing””. It is called a second time with words that do not identify the client, for the viewers who may not
// see other users' clients.
func (f *Finding) naming(role string, client broker.ClientIdentity, texts func(who string) (summary, advice string)) *Finding {
	f.Summary, f.Advice = texts(describeClient(role, client))
	f.publicSummary, f.publicAdvice = texts("another user’s " + role)
	f.culprit = client.User
	return f
}

// describeClient returns the words for a client in a role, such as "consumer". They prefer the name that the client has
// chosen, because many applications share a user and a host.
func describeClient(role string, c broker.ClientIdentity) string {
	switch {
	case c.User == "":
		return "the " + role
	case c.Name == "":
		return "the " + role + " of the user " + quoted(c.User) + either(c.Host == "", "", " at "+c.Host)
	case c.Name == c.User:
		return "the " + role + " " + quoted(c.Name)
	}
	return "the " + role + " " + quoted(c.Name) + " (user " + quoted(c.User) + ")"
}

// sentence returns the words for a client as the start of a sentence.
func sentence(who string) string { return strings.ToUpper(who[:1]) + who[1:] }
