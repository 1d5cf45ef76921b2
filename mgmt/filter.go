package mgmt

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
)

// filterField is one condition on a queue's messages. It has the same name and syntax as a query
// parameter and as a key of the "filter" object.
type filterField struct {
	input
	set  func(f *broker.MessageFilter, texts []string) error
	show func(f *broker.MessageFilter) value // missing if the condition is not set
}

// filterFields lists all conditions. A condition that is not given matches every message.
var filterFields = []filterField{
	{input{name: "header", kind: "array", doc: "Required headers, as name or name=value"}, setHeaders, showHeaders},
	{input{name: "exchange", kind: "string", doc: "The exchange that the message was published to; amq.default is the default exchange"}, oneText(setExchange), showExchange},
	{input{name: "routing_key", kind: "string", doc: "The routing key"}, oneText(setRoutingKey), showRoutingKey},
	{input{name: "routing_key_pattern", kind: "string", doc: "A routing key pattern, as in topic exchanges"}, oneText(setPattern), showPattern},
	{input{name: "message_id", kind: "string", doc: "The message_id property"}, oneText(setMessageID), showMessageID},
	{input{name: "body", kind: "string", doc: "Text that the body must contain"}, oneText(setBody), showBody},
	{input{name: "redelivered", kind: "boolean", doc: "The redelivered flag"}, oneText(setRedelivered), showRedelivered},
	age("older_than", "Minimum age, in seconds", func(f *broker.MessageFilter) *time.Duration { return &f.OlderThan }),
	age("younger_than", "Maximum age (exclusive), in seconds", func(f *broker.MessageFilter) *time.Duration { return &f.YoungerThan }),
	textField("death_reason", "Why a dead letter was given up: rejected, expired, maxlen or delivery_limit", func(f *broker.MessageFilter) *string { return &f.DeathReason }),
	textField("death_queue", "The queue that gave a dead letter up", func(f *broker.MessageFilter) *string { return &f.DeathQueue }),
	textField("selector", "A JMS selector on headers and properties", func(f *broker.MessageFilter) *string { return &f.Selector }),
	{input{name: "position", kind: "array", doc: "Up to 1000 positions of messages, from browse"}, setPositions, showPositions},
}

// filterInputs describes filterFields for the OpenAPI document.
var filterInputs = func() (all []input) {
	for _, field := range filterFields {
		all = append(all, field.input)
	}
	return all
}()

// transferFilterInputs describes the filter of a transfer, which can take only the messages in these states.
var transferFilterInputs = append(slices.Clone(filterInputs),
	input{name: "state", kind: "string", doc: "Only messages in this state", choices: []string{"ready", "delayed"}})

// transferStates has the names of those states.
var transferStates = map[broker.MessageState]string{broker.ReadyState: "ready", broker.DelayedState: "delayed"}

const (
	// maxPatternBytes is the maximum length of a routing key.
	maxPatternBytes = 255
	// maxCondition limits the length of any condition, in bytes, because transfers keep their filters
	// in memory.
	maxCondition = 4096
	// maxHeaders limits the number of headers in one filter.
	maxHeaders = 32
)

// oneText adapts the setter of a condition that may be given only once.
func oneText(set func(f *broker.MessageFilter, text string) error) func(*broker.MessageFilter, []string) error {
	return func(f *broker.MessageFilter, texts []string) error {
		if len(texts) != 1 {
			return badRequest("a condition that can be given only once was given %d times", len(texts))
		}
		if len(texts[0]) > maxCondition {
			return badRequest("a condition is longer than %d bytes", maxCondition)
		}
		return set(f, texts[0])
	}
}

func setExchange(f *broker.MessageFilter, text string) error {
	if text == "amq.default" {
		text = ""
	}
	f.Exchange = &text
	return nil
}

func showExchange(f *broker.MessageFilter) value {
	if f.Exchange != nil && *f.Exchange == "" {
		return str("amq.default")
	}
	return textOrMissing(f.Exchange)
}

func setRoutingKey(f *broker.MessageFilter, text string) error {
	f.RoutingKey = &text
	return nil
}

func showRoutingKey(f *broker.MessageFilter) value { return textOrMissing(f.RoutingKey) }

// textOrMissing returns *text, or missing if text is nil.
func textOrMissing(text *string) value {
	if text == nil {
		return missing
	}
	return str(*text)
}

func setPattern(f *broker.MessageFilter, text string) error {
	if text == "" || len(text) > maxPatternBytes {
		return badRequest("routing_key_pattern is empty or longer than 255 bytes")
	}
	f.RoutingPattern = text
	return nil
}

func showPattern(f *broker.MessageFilter) value { return jsonshape.StringOrMissing(f.RoutingPattern) }

func setMessageID(f *broker.MessageFilter, text string) error {
	if text == "" || len(text) > maxPatternBytes {
		return badRequest("message_id is empty or longer than 255 bytes")
	}
	f.MessageID = text
	return nil
}

func showMessageID(f *broker.MessageFilter) value { return jsonshape.StringOrMissing(f.MessageID) }

func setBody(f *broker.MessageFilter, text string) error {
	if text == "" {
		return badRequest("body is empty and would match every message")
	}
	f.Body = text
	return nil
}

func showBody(f *broker.MessageFilter) value { return jsonshape.StringOrMissing(f.Body) }

func setRedelivered(f *broker.MessageFilter, text string) error {
	if text != "true" && text != "false" {
		return badValue("not_boolean", text)
	}
	again := text == "true"
	f.Redelivered = &again
	return nil
}

func showRedelivered(f *broker.MessageFilter) value {
	if f.Redelivered == nil {
		return missing
	}
	return boolean(*f.Redelivered)
}

// textField returns a condition whose value is a text that must not be empty.
func textField(key, doc string, of func(f *broker.MessageFilter) *string) filterField {
	set := oneText(func(f *broker.MessageFilter, text string) error {
		if text == "" {
			return badRequest("%s is empty and would match every message", key)
		}
		*of(f) = text
		return nil
	})
	return filterField{input{name: key, kind: "string", doc: doc}, set, func(f *broker.MessageFilter) value {
		return jsonshape.StringOrMissing(*of(f))
	}}
}

func setPositions(f *broker.MessageFilter, texts []string) (err error) {
	f.Positions, err = parsePositions(texts)
	return err
}

func showPositions(f *broker.MessageFilter) value {
	if len(f.Positions) == 0 {
		return missing
	}
	positions := make([]value, len(f.Positions))
	for i, position := range f.Positions {
		positions[i] = integer(position)
	}
	return list(positions...)
}

// age returns a condition on a message's age in seconds.
func age(key, doc string, of func(f *broker.MessageFilter) *time.Duration) filterField {
	set := oneText(func(f *broker.MessageFilter, text string) error {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n < 1 {
			return badValue("not_seconds", text)
		}
		*of(f) = time.Duration(n) * time.Second
		return nil
	})
	return filterField{input{name: key, kind: "integer", doc: doc}, set, func(f *broker.MessageFilter) value {
		if *of(f) == 0 {
			return missing
		}
		return integer(*of(f) / time.Second)
	}}
}

// showHeaders is the inverse of setHeaders.
func showHeaders(f *broker.MessageFilter) value {
	if len(f.Headers) == 0 {
		return missing
	}
	texts := make([]string, len(f.Headers))
	for i, h := range f.Headers {
		texts[i] = h.Name
		if needsQuotes(h.Name) {
			quoted, _ := json.Marshal(h.Name) // every string has a JSON form
			texts[i] = string(quoted)
		}
		if h.HasValue {
			texts[i] += "=" + h.Value
		}
	}
	return strs(texts)
}

// filterObject returns a filter in the form that body.filter reads.
func filterObject(f *broker.MessageFilter) object {
	o := make(object, 0, len(filterFields)+1)
	for _, field := range filterFields {
		o = append(o, m(field.name, field.show(f)))
	}
	return append(o, m("state", jsonshape.StringOrMissing(transferStates[f.State])))
}

// needsQuotes reports whether a condition must write a header's name as a JSON string, to show where the name ends.
func needsQuotes(name string) bool { return strings.ContainsAny(name, `="`) }

// parseHeader parses name and name=value. The name is read as a JSON string only if it needs the quotes.
func parseHeader(text string) (h broker.HeaderFilter) {
	decoder := json.NewDecoder(strings.NewReader(text))
	if strings.HasPrefix(text, `"`) && decoder.Decode(&h.Name) == nil && needsQuotes(h.Name) {
		h.Value, h.HasValue = strings.CutPrefix(text[decoder.InputOffset():], "=")
		if h.HasValue || h.Value == "" {
			return h
		}
	}
	h.Name, h.Value, h.HasValue = strings.Cut(text, "=")
	return h
}

// setHeaders parses the conditions on headers.
func setHeaders(f *broker.MessageFilter, texts []string) error {
	if len(texts) > maxHeaders {
		return badRequest("a filter has at most %d headers", maxHeaders)
	}
	for _, text := range texts {
		if len(text) > maxCondition {
			return badRequest("a condition is longer than %d bytes", maxCondition)
		}
		h := parseHeader(text)
		if h.Name == "" {
			return badRequest("a header in the filter has no name: write name or name=value")
		}
		f.Headers = append(f.Headers, h)
	}
	return nil
}

// filter parses the conditions in the query. Empty values, which HTML forms send, are ignored.
// That includes an empty exchange: the default exchange is written amq.default. No request that changes messages has such a query.
func (c *call) filter() (f broker.MessageFilter, err error) {
	for _, field := range filterFields {
		texts := slices.DeleteFunc(slices.Clone(c.queries()[field.name]), func(text string) bool { return text == "" })
		if len(texts) == 0 {
			continue
		}
		if err := field.set(&f, texts); err != nil {
			return f, err
		}
	}
	return f, nil
}

// filter parses the body's "filter" object. Unknown keys and conditions without a value are rejected, because ignoring one would
// select more messages than intended.
func (b body) filter() (f broker.MessageFilter, err error) {
	if !b.has("filter") {
		return f, nil
	}
	var given body
	if json.Unmarshal(b["filter"], &given) != nil {
		return f, badRequest("filter is not an object")
	}
	if err := given.onlyKnows(transferFilterInputs); err != nil {
		return f, err
	}
	for _, field := range filterFields {
		if _, isNamed := given[field.name]; !isNamed {
			continue
		}
		texts, err := given.texts(field.name)
		if err != nil {
			return f, err
		}
		if len(texts) == 0 {
			return f, errNoValue(field.name)
		}
		if err := field.set(&f, texts); err != nil {
			return f, err
		}
	}
	f.State, err = given.transferState()
	return f, err
}

// transferState parses the "state" of a transfer's filter.
func (b body) transferState() (broker.MessageState, error) {
	if _, isNamed := b["state"]; !isNamed {
		return broker.AnyState, nil
	}
	text, err := b.text("state", "")
	if err != nil {
		return broker.AnyState, err
	}
	state := browseStates[text]
	if transferStates[state] == "" {
		return state, badRequest("Invalid value for state: %s. Use ready or delayed.", b["state"])
	}
	return state, nil
}

// refuseNull fails if one of the keys is given as null. That is what an unset variable in a script becomes.
func (b body) refuseNull(keys ...string) error {
	for _, key := range keys {
		if _, isNamed := b[key]; isNamed && !b.has(key) {
			return errNoValue(key)
		}
	}
	return nil
}

func errNoValue(condition string) error {
	return badRequest("%s has no value and would match every message; give a value, or leave it out", condition)
}

// onlyKnows rejects any key that is not in inputs.
func (b body) onlyKnows(inputs []input) error {
	for key := range b {
		if !slices.ContainsFunc(inputs, func(in input) bool { return in.name == key }) {
			return badValue("unknown_key", key)
		}
	}
	return nil
}

// texts returns a scalar or an array of scalars as strings. Numbers and booleans become their JSON
// text.
func (b body) texts(key string) (texts []string, err error) {
	if !b.has(key) {
		return nil, nil
	}
	raw := bytes.TrimSpace(b[key])
	items := []json.RawMessage{raw}
	if raw[0] == '[' {
		if json.Unmarshal(raw, &items) != nil {
			return nil, badValue("not_string", key)
		}
	}
	for _, item := range items {
		text := string(item)
		if item = bytes.TrimSpace(item); len(item) == 0 || item[0] == '[' || item[0] == '{' || string(item) == "null" {
			return nil, badValue("not_string", key)
		}
		if item[0] == '"' && json.Unmarshal(item, &text) != nil {
			return nil, badValue("not_string", key)
		}
		texts = append(texts, text)
	}
	return texts, nil
}
