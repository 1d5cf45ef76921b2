package mgmt

import (
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/broker"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

const (
	// defaultBrowse is the default page size, in messages.
	defaultBrowse = 50
	// defaultTruncate is the default number of bytes shown of each message body.
	defaultTruncate = 50_000
)

// browseStates maps the values of the state parameter.
var browseStates = map[string]broker.MessageState{
	"": broker.AnyState, "all": broker.AnyState, "ready": broker.ReadyState, "unacknowledged": broker.UnackedState,
	"delayed": broker.DelayedState, "prepared": broker.PreparedState,
}

// browseInputs describes the query parameters of the browse endpoint.
var browseInputs = slices.Concat([]input{
	{name: "limit", kind: "integer", doc: "Messages per page, up to 500; default 50"},
	{name: "cursor", kind: "string", doc: "The cursor returned with the previous page"},
	{name: "order", kind: "string", doc: "Which messages come first", choices: []string{"oldest", "newest"}},
	stateInput,
	{name: "truncate", kind: "integer", doc: "Maximum bytes of each body; default 50000"},
	{name: "encoding", kind: "string", doc: "The encoding of bodies", choices: []string{"auto", "base64"}},
	contentHeaderInput,
	exactInput,
}, filterInputs)

var stateInput = input{name: "state", kind: "string", doc: "Only messages in this state", choices: []string{"all", "ready", "unacknowledged", "delayed", "prepared"}}

// messageState parses the state parameter.
func (c *call) messageState() (broker.MessageState, error) {
	state, known := browseStates[c.query("state")]
	if !known {
		return state, badRequest("Invalid value for state: %s. Use all, ready, unacknowledged, delayed or prepared.", c.query("state"))
	}
	return state, nil
}

var contentHeaderInput = input{name: "content_header", kind: "boolean", doc: "Also give the properties as an AMQP 0-9-1 content header in base64, which keeps the types of headers"}

// withContentHeader adds a message's content header to its JSON form, if the query asks for that.
func (c *call) withContentHeader(o object, properties *amqp.PropertyList, size uint64) object {
	if c.query("content_header") != "true" {
		return o
	}
	return append(o, m("content_header", str(base64.StdEncoding.EncodeToString(amqp.AppendHeaderPayload(nil, size, properties)))))
}

// getBrowse handles GET /api/queues/{vhost}/{queue}/browse, an amqpd extension. It returns one page of
// a queue's messages without changing them.
func getBrowse(c *call) error {
	query, err := c.browseQuery()
	if err != nil {
		return err
	}
	encoding, err := c.bodyEncoding()
	if err != nil {
		return err
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	truncate := query.MaxBody
	query.MaxBody = c.bodyLimit(truncate)
	page, err := a.Browse(query)
	if err != nil {
		return readError(err)
	}
	cursor := null
	if page.Next != 0 {
		cursor = str(strconv.FormatUint(page.Next, 10))
	}
	head := obj(m("total", integer(page.Total)), m("listed", integer(page.Listed)), m("examined", integer(page.Examined)), m("cursor", cursor))
	if c.wantsRawPage() {
		return c.respondRawPage(head, len(page.Messages), func(i int) (*broker.Message, bool) {
			return &page.Messages[i].Message, page.Messages[i].Unreadable
		})
	}
	return c.respondPage(head, len(page.Messages), func(i int) object {
		msg := &page.Messages[i]
		var exact object
		if !msg.Unreadable {
			exact = c.takeExact(&msg.Message, truncate)
		}
		return append(c.withContentHeader(browsedObject(msg, encoding), &msg.Properties, uint64(msg.Size)), exact...)
	})
}

// respondPage answers with the members of head and n messages, which are encoded one at a time.
func (c *call) respondPage(head object, n int, message func(i int) object) error {
	return c.respond(http.StatusOK, func(e *encoder) { encodePage(e, head, n, message) })
}

func encodePage(e *encoder, head object, n int, message func(i int) object) {
	e.Begin('{')
	for _, m := range head {
		e.Member(m.Key, m.Value, nil)
	}
	e.Key("messages")
	e.Begin('[')
	for i := range n {
		e.Element(of(message(i)), nil)
	}
	e.End(']')
	e.End('}')
}

// bodyEncoding returns the query's encoding of message bodies.
func (c *call) bodyEncoding() (string, error) {
	encoding := c.query("encoding")
	if encoding != "" && encoding != "auto" && encoding != "base64" {
		return "", badRequest("Unsupported encoding. Please use auto or base64.")
	}
	return encoding, nil
}

// checkQueryNames rejects an unknown parameter, because ignoring a misspelt filter would present every
// message as a match. It allows the login that any route takes, and "_", which clients add to defeat caches.
func (c *call) checkQueryNames(inputs []input) error {
	if _, err := url.ParseQuery(c.r.URL.RawQuery); err != nil { // the malformed condition would be dropped
		return badRequest("The filter is malformed: %v.", err)
	}
	var known []string
	for _, in := range inputs {
		known = append(known, in.name)
	}
	for name := range c.queries() {
		if name != "auth" && name != "_" && !slices.Contains(known, name) {
			return badRequest("Unknown parameter %.64q. Use %s.", name, strings.Join(known, ", "))
		}
	}
	return nil
}

// browseQuery parses the query parameters.
func (c *call) browseQuery() (query broker.BrowseQuery, err error) {
	query = broker.BrowseQuery{Queue: c.path("queue")}
	if err := c.checkQueryNames(browseInputs); err != nil {
		return query, err
	}
	limit, err := c.queryNumber("limit", defaultBrowse)
	if err != nil {
		return query, err
	}
	truncate, err := c.queryNumber("truncate", defaultTruncate)
	if err != nil {
		return query, err
	}
	if query.From, err = c.queryNumber("cursor", 0); err != nil {
		return query, err
	}
	if query.Filter, err = c.filter(); err != nil {
		return query, err
	}
	state, err := c.messageState()
	if err != nil {
		return query, err
	}
	switch order := c.query("order"); order {
	case "", "oldest":
	case "newest":
		query.Newest = true
	default:
		return query, badRequest("Invalid value for order: %s. Use oldest or newest.", order)
	}
	query.Filter.State, query.Limit, query.MaxBody = state, int(min(limit, 1<<20)), int(min(truncate, policy.MaxLargeBody))
	return query, nil
}

// queryNumber parses a numeric query parameter. It returns def if the parameter is absent.
func (c *call) queryNumber(name string, def uint64) (uint64, error) {
	text := c.query(name)
	if text == "" {
		return def, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, badValue("not_integer", text)
	}
	return n, nil
}

// browsedObject returns the JSON form of a message that is still in its queue.
func browsedObject(msg *broker.Browsed, encoding string) object {
	state := "ready"
	switch {
	case msg.Unacked:
		state = "unacknowledged"
	case msg.Delayed:
		state = "delayed"
	case msg.Prepared:
		state = "prepared"
	}
	expires := null
	if !msg.Expires.IsZero() {
		expires = integer(msg.Expires.UnixMilli())
	}
	o := obj(m("position", integer(msg.Position)), m("state", str(state)), m("redelivered", boolean(msg.Redelivered)),
		m("delivery_count", integer(msg.Deliveries)), m("priority", integer(msg.Priority)), m("expires_at", expires),
		m("payload_bytes", integer(msg.Size)))
	if !msg.Due.IsZero() {
		o = append(o, m("due_at", integer(msg.Due.UnixMilli())))
	}
	if !msg.Arrived.IsZero() {
		o = append(o, m("arrived_at", integer(msg.Arrived.UnixMilli())))
	}
	if msg.DeathReason != "" {
		o = append(o, m("death_reason", str(msg.DeathReason)), m("death_queue", str(msg.DeathQueue)))
	}
	if msg.Unreadable {
		return append(o, m("unreadable", boolean(true)))
	}
	payload, as := payloadText(msg.Body, encoding)
	return append(o, m("exchange", str(msg.Exchange)), m("routing_key", str(msg.RoutingKey)),
		m("properties", jsonshape.ObjectOrList(propertiesObject(&msg.Properties))), m("payload", str(payload)), m("payload_encoding", str(as)))
}

// payloadText returns a message body as a string if it is valid UTF-8 and base64 was not requested,
// and as base64 otherwise.
func payloadText(data []byte, encoding string) (payload, as string) {
	if encoding == "base64" || !utf8.Valid(data) {
		return base64.StdEncoding.EncodeToString(data), "base64"
	}
	return string(data), "string"
}

// readError converts an error from reading a queue to an API error.
func readError(err error) error {
	var e *amqp.Error
	switch {
	case errors.As(err, &e) && e.Code == amqp.CodeNotFound:
		return notFoundWhy(e.ReplyText())
	case errors.As(err, &e) && e.Code == amqp.CodeAccessRefused:
		return unauthorised(e.ReplyText())
	}
	return messageError(err)
}
