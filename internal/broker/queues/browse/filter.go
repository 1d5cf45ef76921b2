package browse

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/message"
	"amqpd/internal/message/xdeath"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/selector"
)

// Filter holds conditions on the content of a message. A field with its zero value matches every message.
type Filter struct {
	Exchange, RoutingKey    *string
	Pattern                 *exchange.TopicPattern
	Headers                 []Header
	DeathReason, DeathQueue string             // see xdeath.Cause
	HadConsumer             xdeath.HadConsumer // no condition, but the cause of a death depends on it
	Selector                *selector.Selector
	MessageID               string
	Body                    []byte // a part of it
	OlderThan, YoungerThan  time.Duration
	Now                     int64 // unix ms, for the ages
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

// Selector returns the Filter.Selector for the text of a JMS selector, which may be "".
func Selector(text string) (*selector.Selector, error) {
	if text == "" {
		return nil, nil
	}
	// A selector sees every message as on its first delivery, so a test of these fields would select the wrong messages.
	if strings.Contains(text, "JMSRedelivered") || strings.Contains(text, "JMSXDeliveryCount") {
		return nil, errors.New("a selector cannot test earlier deliveries; use the condition redelivered")
	}
	s, err := selector.ForConsumer(amqp.Table{{Key: protocol.SelectorArgument, Value: amqp.LongStr(text)}})
	switch {
	case err != nil:
		return nil, errors.New(strings.Replace(err.Error(), protocol.SelectorArgument, "selector", 1))
	case s == nil:
		return nil, errors.New("the selector is blank and would match every message")
	}
	return s, nil
}

// Empty reports whether f has no condition.
func (f *Filter) Empty() bool {
	return f.Exchange == nil && f.RoutingKey == nil && f.Pattern == nil && len(f.Headers) == 0 && len(f.Body) == 0 &&
		f.MessageID == "" && !f.hasAge() && f.DeathReason == "" && f.DeathQueue == "" && f.Selector == nil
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
		f.matchesDeath(header) &&
		(f.Selector == nil || f.Selector.Matches(header, f.Now)) &&
		bytes.Contains(body, f.Body)
}

// matchesDeath checks the conditions on why and where the message was dead-lettered.
func (f *Filter) matchesDeath(header []byte) bool {
	if f.DeathReason == "" && f.DeathQueue == "" {
		return true
	}
	reason, queue := xdeath.Cause(message.Properties(header).Headers, f.HadConsumer)
	return (f.DeathReason == "" || f.DeathReason == reason) && (f.DeathQueue == "" || f.DeathQueue == queue)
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
	own, ok := textOf(v)
	return ok && own == text
}

// textOf returns the text by which a condition names a header value.
func textOf(v amqp.Value) (text string, ok bool) {
	if s, ok := v.Str(); ok {
		return s, true
	}
	json, err := v.MarshalJSON()
	return string(json), err == nil
}
