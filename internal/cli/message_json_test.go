package cli

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/api/messagejson"
)

// asJSON prints a message that was parsed.
func asJSON(t *testing.T, m outgoing) []byte {
	var line bytes.Buffer
	err := messagejson.Write(&line, &m)
	if err != nil || bytes.Count(line.Bytes(), []byte("\n")) != 1 {
		t.Fatalf("%+v is printed as %q: %v", m, &line, err)
	}
	return line.Bytes()
}

// parseJSON reads an input that must have exactly one message.
func parseJSON(text []byte) (outgoing, error) {
	next := readJSON(bytes.NewReader(text))
	m, err := next()
	if err != nil {
		return m, err
	}
	if _, err := next(); !errors.Is(err, io.EOF) {
		return m, errors.New("the input goes on")
	}
	return m, nil
}

var invalidMessages = []string{
	``, `5`, `[]`, `null`, `{}`, `{"body":"x"}`, `{"payload":5}`, `{"payload":"x"} x`, "{\"payload\":\"\xff\"}",
	`{"payload":"x","payload_encoding":"hex"}`, `{"payload":"*","payload_encoding":"base64"}`, `{"payload":"","routing_key":"amqpd-base64:*"}`,
	`{"payload":"","properties":{"priority":256}}`, `{"payload":"","properties":{"colour":1}}`,
	`{"payload":"","properties":{"headers":{"a":{"b":1}}}}`, `{"payload":"","properties":{"headers":{"a":{"int8":1,"int16":1}}}}`,
	`{"payload":"","properties":{"headers":{"a":[{"uint8":-1}]}}}`, `{"payload":"","properties":{"headers":{"a":9223372036854775808}}}`,
	`{"payload":"","properties":{"headers":{"a":{"float32":1e99}}}}`, `{"payload":"","properties":{"headers":{"a":{"decimal":[1]}}}}`,
	`{"payload":"","properties":{"headers":{"a":{"float64":"NaN"}}}}`, `{"payload":"","properties":{"headers":{"a":{}}}}`,
	`{"payload":"","properties":{"headers":{"a":{"bytes":1}}}}`, `{"payload":"","properties":{"headers":{"a":{"table":[]}}}}`,
}

func TestParseJSON_RefusesWhatItWouldChange(t *testing.T) {
	for _, text := range invalidMessages {
		if m, err := parseJSON([]byte(text)); err == nil {
			t.Errorf("%s is read as %+v", text, m)
		}
	}
}

// FuzzJSON checks that any bytes survive the JSON form, and that any accepted input is a message that can be sent and printed again.
func FuzzJSON(f *testing.F) {
	for _, text := range invalidMessages {
		f.Add([]byte(text))
	}
	f.Add([]byte("amqpd-base64:AA=="))
	f.Add([]byte(`{"payload":"/w==","payload_encoding":"base64","routing_key":"k","properties":{"timestamp":0,"type":"amqpd-base64:/w==","headers":{` +
		`"a":[1,1.5,null,true,{"float32":1.5},{"float64":-0},{"decimal":[314,2]},{"timestamp":5},{"bytes":"AA=="},{"table":{"b":{"uint16":1}}}]}}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		short := string(data[:min(len(data), maxShortString)])
		headers := amqp.Table{{Key: short, Value: amqp.LongStr(string(data))}}
		back, err := parseJSON(asJSON(t, outgoing{RoutingKey: short, Body: data, Properties: amqp.PropertyList{MessageID: short, Headers: headers}}))
		if err != nil || !bytes.Equal(back.Body, data) || back.RoutingKey != short || back.Properties.MessageID != short || !back.Properties.Headers.Equal(headers) {
			t.Fatalf("%q comes back as %+v: %v", data, back, err)
		}

		m, err := parseJSON(data)
		if err != nil {
			return
		}
		if err := m.Properties.Check(); err != nil {
			t.Fatal(err)
		}
		line := asJSON(t, m)
		again, err := parseJSON(line)
		if err != nil || !bytes.Equal(asJSON(t, again), line) {
			t.Fatalf("%s comes back as %+v: %v", line, again, err)
		}
	})
}
