package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

// unroutedError is about a message that an exchange has returned.
type unroutedError struct {
	exchange, key string
	headers       amqp.Table
}

func (e unroutedError) Error() string {
	return fmt.Sprintf("the exchange %q has no queue bound for the routing key %q; see amqpd exchange show, and amqpd exchange bind", e.exchange, e.key)
}

// explainUnrouted rewords an unroutedError of a headers exchange, which ignores the routing key. It returns other errors as they are.
func (c *call) explainUnrouted(err error) error {
	var e unroutedError
	if !errors.As(err, &e) {
		return err
	}
	const types = "--header name=2 sends a text, and name:=2 a number"
	var exchange struct{ Type string }
	route := path("exchanges", c.vhost, e.exchange)
	knowsType := c.node != nil && c.get(route+"?columns=type", &exchange) == nil
	if !knowsType && len(e.headers) > 0 {
		return fmt.Errorf("%w. A headers exchange also compares the types of headers: %s", err, types)
	}
	if exchange.Type != "headers" {
		return err
	}
	var bindings []binding
	_, _ = c.fetch(route+"/bindings/source", &bindings) // without them, the error only says less
	for _, b := range bindings {
		for _, name := range slices.Sorted(maps.Keys(b.Arguments)) {
			if bound, sent := b.Arguments[name], e.headers[name]; differsOnlyInType(bound, sent) {
				return fmt.Errorf("no binding of the exchange %q matches: the header %s is %s, but the binding of %q has %s; %s",
					e.exchange, name, describeTyped(sent), b.Destination, describeTyped(bound), types)
			}
		}
	}
	return fmt.Errorf("no binding of the exchange %q matches the headers of a message; see amqpd exchange show", e.exchange)
}

// differsOnlyInType reports whether two values look the same, although only one of them is a text.
func differsOnlyInType(a, b any) bool {
	_, aIsText := a.(string)
	_, bIsText := b.(string)
	return aIsText != bIsText && fmt.Sprint(a) == fmt.Sprint(b)
}

// describeTyped returns a value with its type, as in: the number 2.
func describeTyped(value any) string {
	switch value.(type) {
	case string:
		return fmt.Sprintf("the text %q", value)
	case bool:
		return fmt.Sprint("the boolean ", value)
	case json.Number, int8, uint8, int16, uint16, int32, uint32, int64, float32, float64:
		return fmt.Sprint("the number ", value)
	}
	return fmt.Sprint("the value ", value)
}
