package browse

import (
	"bytes"
	"time"

	"amqpd/amqp"
	"amqpd/broker/xdeath"
	"amqpd/exchange"
	"amqpd/message"
)

// Filter holds conditions on the content of a message. A field with its zero value matches every message.
type Filter struct {
	Exchange, RoutingKey   *string
	Pattern                *exchange.TopicPattern
	Headers                []Header
	MessageID              string
	Body                   []byte // a part of it
	OlderThan, YoungerThan time.Duration
	Now                    int64 // unix ms, for the ages
}

// Header requires a header and, with HasValue, its value.
type Header struct {
	Name     string
	Value    string
	HasValue bool
}

// Pattern returns the Filter.Pattern for a topic pattern, which may be "".
func Pattern(text string) *exchange.TopicPattern {
	if text == "" {
		return nil
	}
	return exchange.NewTopicPattern(text)
}

// Empty reports whether f has no condition.
func (f *Filter) Empty() bool {
	return f.Exchange == nil && f.RoutingKey == nil && f.Pattern == nil && len(f.Headers) == 0 && len(f.Body) == 0 &&
		f.MessageID == "" && !f.hasAge()
}

func (f *Filter) hasAge() bool { return f.OlderThan > 0 || f.YoungerThan > 0 }

// Matches reports whether a message meets all conditions.
func (f *Filter) Matches(env, header, body []byte) bool {
	name, key, err := amqp.SplitEnvelope(env)
	return err == nil &&
		(f.Exchange == nil || *f.Exchange == string(name)) &&
		(f.RoutingKey == nil || *f.RoutingKey == string(key)) &&
		(f.Pattern == nil || f.Pattern.Matches(key)) &&
		(f.MessageID == "" || f.MessageID == string(message.Properties(header).MessageID)) &&
		f.matchesHeader(header) &&
		bytes.Contains(body, f.Body)
}

// matchesHeader checks the conditions on headers and age.
func (f *Filter) matchesHeader(header []byte) bool {
	if len(f.Headers) == 0 && !f.hasAge() {
		return true
	}
	p := message.Properties(header)
	headers, err := amqp.ParseTable(p.Headers)
	if err != nil {
		return false
	}
	for _, want := range f.Headers {
		if v, ok := headers.Get(want.Name); !ok || want.HasValue && !sameText(v, want.Value) {
			return false
		}
	}
	if !f.hasAge() {
		return true
	}
	born, known := ageOrigin(&p, headers)
	age := f.Now/1000 - born
	return known && (f.OlderThan == 0 || age >= int64(f.OlderThan/time.Second)) &&
		(f.YoungerThan == 0 || age < int64(f.YoungerThan/time.Second))
}

// ageOrigin returns the time from which a message's age is counted, in unix seconds.
func ageOrigin(p *amqp.Properties, headers amqp.Table) (at int64, known bool) {
	seconds := p.Timestamp
	if known = p.Has(amqp.FlagTimestamp); !known {
		if v, has := headers.Get("x-death"); has {
			if ds := xdeath.Read(v); len(ds) > 0 {
				died, _ := ds[0].Get("time")
				seconds, known = died.Time()
			}
		}
	}
	if limit := uint64(maxTime); seconds > limit {
		seconds = limit
	}
	return int64(seconds), known
}

// maxTime is the year 9999. Timestamps from publishers are clamped to it, so that differences cannot
// overflow.
const maxTime = 253_402_300_799

// sameText reports whether a header value equals text, as a string or else as JSON.
func sameText(v amqp.Value, text string) bool {
	if s, ok := v.Str(); ok {
		return s == text
	}
	json, err := v.MarshalJSON()
	return err == nil && string(json) == text
}
