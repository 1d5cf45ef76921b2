package mgmt

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/plumbing/units"
	"amqpd/internal/policy"
)

// conditionInputs describes the conditions of a search, an erasure and an undo.
var conditionInputs = slices.Concat(filterInputs, []input{
	{name: "queue", kind: "string", doc: "The name of the queue, stream or exchange"},
	{name: "removal", kind: "string", doc: "Only messages in the removal with this ID"},
	{name: "fate", kind: "array", doc: "Only messages in the bin that have left in one of these ways, such as acked, expired, rejected or purged"},
	{name: "since", kind: "string", doc: "Only messages in the bin that have left at or after this time: Unix ms, RFC 3339 or an age such as 2h"},
	{name: "until", kind: "string", doc: "The same for at or before"},
})

var conditionsInput = input{name: "filter", kind: "object", doc: "The conditions that choose the messages; they may also stand beside this member, or in the query", members: conditionInputs}

var findInputs = slices.Concat([]input{
	{name: "limit", kind: "integer", doc: "Messages per page, up to 500; default 50"},
	{name: "cursor", kind: "string", doc: "The value of next on the previous page"},
	{name: "count", kind: "boolean", doc: "Return no messages, but count them in places"},
	{name: "truncate", kind: "integer", doc: "Maximum bytes of each body; default 50000"},
	{name: "encoding", kind: "string", doc: "The encoding of bodies", choices: []string{"auto", "base64"}},
}, conditionInputs)

// parseConditions reads conditions by their names. Other names are ignored, and a condition without a value is refused.
func parseConditions(given url.Values) (c broker.Conditions, err error) {
	for _, in := range conditionInputs {
		texts, isGiven := given[in.name]
		switch {
		case isGiven && (len(texts) == 0 || slices.Contains(texts, "")):
			return c, errNoValue(in.name)
		case in.kind != "array" && len(texts) > 1:
			return c, badRequest("%s can be given only once", in.name)
		}
	}
	for _, field := range filterFields {
		if texts := given[field.name]; len(texts) > 0 && err == nil {
			err = field.set(&c.Filter, texts)
		}
	}
	c.Queue, c.Removal, c.Fates = given.Get("queue"), given.Get("removal"), given["fate"]
	for name, at := range map[string]*int64{"since": &c.Since, "until": &c.Until} {
		if text := given.Get(name); text != "" && err == nil {
			*at, err = parseInstant(name, text)
		}
	}
	return c, err
}

// parseInstant returns a time in Unix milliseconds. That is never 0, which stands for no condition.
func parseInstant(name, text string) (int64, error) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return max(ms, 1), nil
	}
	at, err := units.Time(text, time.Now())
	if err != nil {
		return 0, badRequest("%s: %v", name, err)
	}
	return max(at.UnixMilli(), 1), nil
}

// changeConditions reads the conditions of a request that changes messages. They may be in the query, in the body or in its member
// "filter". Ignoring one would choose more messages than were meant, so all three count. others has the body's other members.
func (c *call) changeConditions(b body, others []input) (broker.Conditions, error) {
	if err := c.checkQueryNames(conditionInputs); err != nil {
		return broker.Conditions{}, err
	}
	var nested body
	if _, isGiven := b["filter"]; isGiven && (json.Unmarshal(b["filter"], &nested) != nil || len(nested) == 0) {
		return broker.Conditions{}, badRequest("filter must be an object with at least one condition")
	}
	if err := b.onlyKnows(slices.Concat(others, conditionInputs)); err != nil {
		return broker.Conditions{}, err
	}
	if err := nested.onlyKnows(conditionInputs); err != nil {
		return broker.Conditions{}, err
	}
	given := url.Values{}
	for _, in := range conditionInputs {
		if texts, isGiven := c.queries()[in.name]; isGiven {
			given[in.name] = texts
		}
		for _, members := range []body{b, nested} {
			if _, isGiven := members[in.name]; !isGiven {
				continue
			}
			texts, err := members.texts(in.name)
			if err != nil {
				return broker.Conditions{}, err
			}
			given[in.name] = append(given[in.name], texts...)
		}
	}
	return parseConditions(given)
}

// getFind handles GET /api/find/{vhost}, an amqpd extension. One request searches for about a second.
func getFind(c *call) error {
	query, err := c.findQuery()
	if err != nil {
		return err
	}
	encoding, err := c.bodyEncoding()
	if err != nil {
		return err
	}
	page, err := c.s.broker.Find(c.binUser(), query)
	c.endTurn()
	if err != nil {
		return binError(err)
	}
	for i := range page.Gaps {
		fillLists(&page.Gaps[i])
	}
	next := null
	if page.Next != "" {
		next = str(page.Next)
	}
	head := obj(m("next", next), m("examined", integer(page.Examined)), m("not_searched", strs(page.NotSearched)),
		m("gaps", marshalled(orEmpty(page.Gaps))), m("places", marshalled(orEmpty(page.Places))))
	return c.respondPage(head, len(page.Messages), func(i int) object { return foundObject(&page.Messages[i], encoding) })
}

func (c *call) findQuery() (query broker.FindQuery, err error) {
	if err := c.checkQueryNames(findInputs); err != nil {
		return query, err
	}
	given := url.Values{}
	for name, texts := range c.queries() { // an HTML form sends its empty fields too
		if texts = slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return text == "" }); len(texts) > 0 {
			given[name] = texts
		}
	}
	query = broker.FindQuery{Vhost: c.path("vhost"), Cursor: c.query("cursor"), Counts: c.query("count") == "true"}
	query.Proceed = func() error { // other costly requests take their turn between two steps
		c.endTurn()
		if c.r.Context().Err() != nil {
			return errClientLeft
		}
		return c.takeTurn()
	}
	if query.Conditions, err = parseConditions(given); err != nil {
		return query, err
	}
	limit, err := c.queryNumber("limit", defaultBrowse)
	if err != nil {
		return query, err
	}
	truncate, err := c.queryNumber("truncate", defaultTruncate)
	query.Limit, query.MaxBody = int(min(limit, 1<<20)), int(min(truncate, policy.MaxLargeBody))
	return query, err
}

// foundObject returns the JSON form of a match. It leaves out those fields of a queue's message that mean nothing in its place.
func foundObject(f *broker.Found, encoding string) object {
	o := browsedObject(&f.Browsed, encoding)
	if f.InStream {
		o = streamMessageObject(&broker.StreamMessage{Message: f.Message, Offset: f.Offset, Time: f.Arrived.UnixMilli()}, encoding)
	}
	o = append(o, m("place", str(f.Place)), m("queue", str(f.Queue)))
	if f.Place != api.InBin {
		return o
	}
	o = slices.DeleteFunc(o, func(one member) bool { return one.Key == "state" })
	o = append(o, m("removal", str(f.Removal)), m("fate", str(f.Fate)), m("left_at", integer(f.LeftAt.UnixMilli())))
	for _, one := range [][2]string{{"user", f.User}, {"connection", f.Connection}, {"consumer_tag", f.ConsumerTag}} {
		if one[1] != "" {
			o = append(o, m(one[0], str(one[1])))
		}
	}
	return o
}

// forgetMatches handles POST /api/bin/forget/{vhost}.
func forgetMatches(c *call) error {
	b, err := c.body()
	if err != nil {
		return err
	}
	conditions, err := c.changeConditions(b, []input{conditionsInput})
	if err != nil {
		return err
	}
	if conditions.IsEmpty() {
		return badRequest("an erasure needs at least one condition")
	}
	return c.erase(c.path("vhost"), conditions)
}

// erase erases the matches in a virtual host, and responds with the counts.
func (c *call) erase(vhost string, conditions broker.Conditions) error {
	ctx, cancel := c.withoutTimeouts()
	defer cancel()
	result, err := c.s.broker.ForgetMatches(ctx, c.binUser(), vhost, conditions)
	if err != nil {
		return binError(err)
	}
	result.Remaining, result.NotSearched = orEmpty(result.Remaining), orEmpty(result.NotSearched)
	if shortfall := result.Shortfall(); shortfall != "" {
		return c.respondJSON(http.StatusConflict, struct {
			incomplete
			api.Erased
		}{incomplete{"incomplete", shortfall}, result})
	}
	return c.marshalled(result)
}
