package preview

import (
	"cmp"
	"fmt"
	"slices"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/importplan"
	"amqpd/internal/policy"
)

// maxDestinations limits the destinations that the preview of a transfer lists. The warnings cover all destinations.
const maxDestinations = 100

// Transfer is the preview of a transfer.
type Transfer struct {
	Messages, Failing, Unexamined int64         // as in api.TransferPlan
	Destinations                  []Destination // those with the most messages first
	DestinationCount              int
	Warnings                      []string // ways in which messages can be lost where they arrive
	Notes                         []string // what else a person should know
}

// Destination is a queue, or a delayed exchange, that a transfer would give messages.
type Destination struct {
	Kind     string `json:"kind"` // "queue" or "exchange"
	Name     string `json:"name"`
	Messages int64  `json:"messages"`
}

// OfTransfer judges the plan of a transfer out of the queue source. c is a change that changes nothing, and has Counts.
func OfTransfer(c Change, source *meta.Queue, ask *broker.TransferRequest, plan *api.TransferPlan) *Transfer {
	t := &Transfer{Messages: plan.Moving, Failing: plan.Failing, Unexamined: plan.Unexamined, Destinations: []Destination{}}
	for queue, load := range plan.Destinations {
		d := Destination{"queue", queue, load.Messages}
		if load.DelayedExchange != "" {
			d.Kind, d.Name = "exchange", load.DelayedExchange
		}
		t.Destinations = append(t.Destinations, d)
	}
	slices.SortFunc(t.Destinations, func(a, b Destination) int {
		return cmp.Or(cmp.Compare(b.Messages, a.Messages), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	t.explainCounts(&c, source, ask.Action, plan)
	vhost := newTopology(&c, c.After, source.Vhost)
	_, from := c.Queue(source)
	for _, d := range t.Destinations {
		if d.Kind == "queue" && vhost.HasQueue(d.Name) {
			t.judge(vhost, &from, ask, d.Name, plan)
		}
	}
	t.DestinationCount = len(t.Destinations)
	t.Destinations = t.Destinations[:min(len(t.Destinations), maxDestinations)]
	t.Warnings, t.Notes = firstSentences(t.Warnings, "warning"), firstSentences(t.Notes, "note")
	return t
}

// explainCounts adds the notes about the messages that will stay in the source.
func (t *Transfer) explainCounts(c *Change, source *meta.Queue, action broker.TransferAction, plan *api.TransferPlan) {
	noun, done := "transfer", "transferred"
	if action == broker.TransferDelete {
		noun, done = "deletion", "deleted"
	}
	if plan.Failing > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("%s cannot be %s, and will stay in %s. The first stays because %s.",
			Plural(plan.Failing, "message"), done, quoted(source.Name), plan.Reason))
	}
	if plan.GivesUp {
		t.Notes = append(t.Notes, "So many messages in a row will fail that the "+noun+" will end early. Use a filter that leaves those messages out.")
	}
	holds, _ := c.contents(source)
	if holds.Unacked > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("A %s skips unacknowledged messages, of which %s has %s.", noun, quoted(source.Name), count(holds.Unacked)))
	}
	if plan.Unexamined > 0 && action == broker.TransferDelete {
		t.Notes = append(t.Notes, fmt.Sprintf("There was no time to examine the last %s, so more may match.", Plural(plan.Unexamined, "message")))
	} else if plan.Unexamined > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("There was no time to examine the last %s, so more may be transferred, and to other queues.", Plural(plan.Unexamined, "message")))
	}
}

// judge adds the sentences about one destination.
func (t *Transfer) judge(vhost *topology, from *broker.QueueOutcome, ask *broker.TransferRequest, name string, plan *api.TransferPlan) {
	load := plan.Destinations[name]
	arrival := importplan.Arrival{Messages: load.Messages, Bytes: load.Bytes, Expiring: load.Expiring > 0}
	if plan.Unexamined > 0 {
		arrival.Messages, arrival.Bytes = arrival.Messages+plan.Unexamined, importplan.Unknown
	}
	c := importplan.Transition{Was: vhost.place(from), Arrives: &arrival}
	c.Is, c.Holds = vhost.Queue(name)
	// What the source would have done to the messages excuses the destination only if the same will happen at the same time.
	// The two queues expire independently, and messages from before the source's TTL was set were not going to expire.
	was := from.Settings
	c.Was.Settings = &was
	was.Expires, c.Was.AutoDelete, c.Was.Exclusive = -1, false, false
	if load.Lasting > 0 {
		was.MessageTTL = -1
	}
	// In later generations every quorum queue has a delivery limit. Asking about that at each transfer would hide real warnings.
	d, _ := vhost.view.Queue(vhost.vhost, name)
	_, to := vhost.change.Queue(d)
	_, hasArgument := d.Arguments.Get("x-delivery-limit")
	hasDefaultLimit := !hasArgument && to.Effective["delivery-limit"] == nil
	for _, r := range importplan.Risks(c) {
		isLengthLimit := r.Key == "max-length" || r.Key == "max-length-bytes"
		if isLengthLimit && c.Is.Settings.Kind != policy.Stream { // the queue refuses what does not fit
			t.Notes = append(t.Notes, lackOfRoom(name, r))
			continue
		}
		sentence := "The queue " + quoted(name) + " " + arrivalLoss(r) + "." + explained(r.Fate, missingNow)
		if needsConsent(r, ask, c.Is) && (r.Key != "delivery-limit" || !hasDefaultLimit) {
			t.Warnings = append(t.Warnings, sentence)
		} else {
			t.Notes = append(t.Notes, sentence)
		}
	}
}

// needsConsent reports whether a risk of a transfer is a warning, which a client must ask about, rather than a note.
func needsConsent(r importplan.Risk, ask *broker.TransferRequest, destination importplan.Place) bool {
	// Redriven messages have the routing keys with which they got from the destination to the source before.
	provenRoute := r.Fate.Kind == importplan.SomeKeys && ask.Action == broker.TransferRedrive && destination.SendsDeadLettersTo(ask.Queue)
	routed := r.Fate.Kind == importplan.DeadLettered || r.Fate.Kept || provenRoute
	keptElsewhere := routed && (r.Fate.Target == "" || r.Fate.Target == ask.Queue)
	switch {
	case r.When >= importplan.IfGivenUp:
		return false
	case r.Key == "delivery-limit":
		return !keptElsewhere
	case ask.Action == broker.TransferRedrive && r.Key != importplan.KeyDeadLetterRoute:
		return !keptElsewhere // at worst the messages become dead letters again, which they are now
	}
	return true
}

// lackOfRoom is the note about a destination whose length limit may not admit all messages.
func lackOfRoom(queue string, r importplan.Risk) string {
	unit := "message"
	if r.Key == "max-length-bytes" {
		unit = "byte"
	}
	return fmt.Sprintf("The queue %s holds at most %s. When it is full, the transfer waits for room, and the other messages stay where they are.",
		quoted(queue), Plural(r.Limit, unit))
}

// arrivalLoss is the predicate for a queue that may lose the messages of a transfer.
func arrivalLoss(r importplan.Risk) string {
	switch r.Key {
	case "max-length-bytes": // of a stream
		return fmt.Sprintf("holds at most %s, so it would %s its oldest messages", Plural(r.Limit, "byte"), verb(r.Fate))
	case "message-ttl":
		if r.Slowed.Key != "" {
			return slowedExpiry(r, r.Messages, true)
		}
		return fmt.Sprintf("will %s the messages that are not consumed within %s", verb(r.Fate), millis(r.Limit))
	case "max-age":
		return "will drop the messages once they are older than " + millis(r.Limit)
	case "expires":
		return "will be deleted with all its messages once it is unused for " + millis(r.Limit)
	case "delivery-limit":
		return fmt.Sprintf("will %s the messages that are requeued more than %s", verb(r.Fate), Plural(r.Limit, "time"))
	case "dead-letter-exchange":
		return "has no dead-letter exchange, so it will drop messages that are rejected or expire"
	case "dead-letter-strategy":
		return "does not dead-letter at least once, so dead letters can be lost"
	case importplan.KeyDeadLetterRoute:
		return routeLoss(r.Fate)
	case importplan.KeyTransient:
		return "is not durable, so a restart deletes it with all its messages"
	case importplan.KeyAutoDelete:
		return "is auto-delete, so it will be deleted with all its messages when its last consumer leaves"
	case importplan.KeyExclusive:
		return "is exclusive, so it will be deleted with all its messages when its connection closes"
	}
	return "may lose messages because of " + r.Key
}

// firstSentences returns at most maxSentences sentences, and one that counts the others. The result is never nil.
func firstSentences(all []string, noun string) []string {
	first := append([]string{}, all[:min(len(all), maxSentences)]...)
	if rest := len(all) - maxSentences; rest > 0 {
		first = append(first, notShown(rest, noun))
	}
	return first
}
