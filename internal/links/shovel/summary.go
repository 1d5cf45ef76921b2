package shovel

import (
	"errors"
	"slices"
	"strings"

	"amqpd/internal/amqpclient"
	"amqpd/internal/cluster/meta"
)

// Summary describes a dynamic shovel to a person who is about to start, change or delete it. It has no logins.
type Summary struct {
	From, To string
	// BacklogAt names the brokers on which a shovel from an exchange has a queue that this cluster cannot see, or is "".
	// That queue is exclusive, unless RemoteBacklog names it.
	BacklogAt string
	// DeadLettersFrom is the source of an HTTP shovel with dest-dead-letter-on, as the shovel would declare it, or else nil.
	DeadLettersFrom *meta.Queue
	// LocalQueues has the virtual host and the name of each end that is a queue of this cluster.
	LocalQueues []*meta.Queue

	definition *definition // nil if the shovel is invalid
}

// Refusal returns why a node with the list would not let the shovel connect to its HTTP endpoint, or nil.
func (s Summary) Refusal(allow AllowList) error {
	if s.definition == nil || s.definition.http == nil {
		return nil
	}
	return allow.checkHost(s.definition.http.url.Hostname(), s.definition.http.port)
}

// UsesExchange reports whether the shovel reads from an exchange of this cluster, and whether it publishes to that exchange.
// The broker cannot tell whether a URI with a host leads to this cluster, so such a URI does not count.
func (s Summary) UsesExchange(x *meta.Exchange) (reads, publishes bool) {
	if s.definition == nil {
		return false, false
	}
	uses := func(e *end) bool {
		isThere := func(u amqpclient.URI) bool { return u.Local() && u.Vhost == x.Vhost }
		return e.exchange != nil && *e.exchange == x.Name && slices.ContainsFunc(e.uris, isThere)
	}
	return uses(&s.definition.src), uses(&s.definition.dest)
}

// Summarise describes the shovel of a parameter, or says why that shovel cannot run.
func Summarise(p *meta.Parameter) (Summary, error) {
	value, err := decodeObject(p.Value)
	if err != nil {
		return Summary{}, errors.New("its value " + err.Error())
	}
	d, err := parse(p.Name, value, false)
	if err != nil {
		return Summary{}, errors.New(inWords(err))
	}
	if d.http != nil {
		s := Summary{From: d.src.inWords(), To: "the HTTP endpoint " + d.http.shown, LocalQueues: localQueues(&d.src), definition: d}
		if len(d.http.deadLetterOn) > 0 {
			s.DeadLettersFrom = &meta.Queue{Vhost: d.src.uris[0].Vhost, Name: *d.src.queue, Durable: true, Arguments: d.src.queueArgs}
		}
		return s, nil
	}
	s := Summary{From: d.src.inWords(), To: d.dest.inWords(), LocalQueues: localQueues(&d.src, &d.dest), definition: d}
	c := config{definition: d, parameter: p}
	if c.lacksLocalBacklog() {
		s.BacklogAt = d.src.places()
	}
	return s, nil
}

// localQueues returns the queues of the ends whose only URI names this cluster.
func localQueues(ends ...*end) (queues []*meta.Queue) {
	for _, e := range ends {
		if e.queue != nil && *e.queue != "" && len(e.uris) == 1 && e.uris[0].Local() {
			queues = append(queues, &meta.Queue{Vhost: e.uris[0].Vhost, Name: *e.queue})
		}
	}
	return queues
}

// inWords names the end and its brokers.
func (e *end) inWords() string {
	what := "each message’s own exchange"
	switch {
	case e.address != "":
		what = "the address “" + e.address + "”"
	case e.queue != nil:
		what = "the queue “" + *e.queue + "”"
	case e.exchange != nil:
		what = "the exchange “" + *e.exchange + "”"
	}
	return what + " in " + e.places()
}

// places names the end's brokers.
func (e *end) places() string {
	var places []string
	for _, u := range e.uris {
		places = append(places, u.Place())
	}
	return strings.Join(places, " or ")
}
