package amqp

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// ErrNull is the management API's error for a null in a table.
var ErrNull = errors.New("null_not_allowed")

// TableFromJSON decodes a table as RabbitMQ's management API does. Integers become long, other numbers
// double, and strings long string; bools, arrays and objects map to their AMQP counterparts. null
// causes ErrNull, and an empty array is accepted in place of an empty object. Fields keep their order,
// and the last value of a repeated key wins.
//
// It also fails on an overlong key (ErrLongString), too deep nesting (ErrDepth), numbers out of range,
// and input that is not a JSON object.
func TableFromJSON(data []byte) (Table, error) {
	v, err := decodeJSON(data, false)
	if err != nil {
		return nil, err
	}
	return jsonTable(v)
}

// UnmarshalJSON is like [TableFromJSON], but accepts everything that MarshalJSON writes: null becomes
// void, and an integer too large for a long becomes a timestamp.
func (t *Table) UnmarshalJSON(data []byte) error {
	v, err := decodeJSON(data, true)
	if err != nil {
		return err
	}
	if v.kind == KindVoid {
		*t = nil
		return nil
	}
	*t, err = jsonTable(v)
	return err
}

// UnmarshalJSON decodes a single value by the rules of [Table.UnmarshalJSON].
func (v *Value) UnmarshalJSON(data []byte) (err error) {
	*v, err = decodeJSON(data, true)
	return err
}

// jsonTable converts v to a table. Like RabbitMQ, it treats an empty array as an empty table.
func jsonTable(v Value) (Table, error) {
	if t, ok := v.Table(); ok {
		return t, nil
	}
	if v == ArrayOf() {
		return nil, nil
	}
	return nil, fmt.Errorf("amqp: a JSON %s is not a table", v.TypeName())
}

// jsonDecoder builds values from the tokens of one JSON text.
type jsonDecoder struct {
	tokens *json.Decoder
	own    bool // accept MarshalJSON's output: null as void, huge integers as timestamps
	depth  int
}

func decodeJSON(data []byte, own bool) (Value, error) {
	d := jsonDecoder{tokens: json.NewDecoder(bytes.NewReader(data)), own: own}
	d.tokens.UseNumber()
	v, err := d.value()
	if err != nil {
		return Value{}, err
	}
	if _, err := d.tokens.Token(); err != io.EOF {
		return Value{}, errors.New("amqp: text after the JSON value")
	}
	return v, nil
}

func (d *jsonDecoder) value() (Value, error) {
	token, err := d.tokens.Token()
	if err != nil {
		return Value{}, fmt.Errorf("amqp: reading JSON: %w", err)
	}
	switch x := token.(type) {
	case string:
		return LongStr(x), nil
	case json.Number:
		return d.number(string(x))
	case bool:
		return Bool(x), nil
	case json.Delim:
		return d.nested(x)
	}
	if !d.own {
		return Value{}, ErrNull
	}
	return Void(), nil
}

// nested decodes an object or array after its opening bracket.
func (d *jsonDecoder) nested(open json.Delim) (v Value, err error) {
	if d.depth++; d.depth > MaxDepth {
		return Value{}, ErrDepth
	}
	if open == '{' {
		v, err = d.object()
	} else {
		v, err = d.array()
	}
	if err != nil {
		return Value{}, err
	}
	d.depth--
	if _, err = d.tokens.Token(); err != nil {
		return Value{}, fmt.Errorf("amqp: reading JSON: %w", err)
	}
	return v, nil
}

func (d *jsonDecoder) object() (Value, error) {
	var t Table
	at := map[string]int{}
	for d.tokens.More() {
		token, err := d.tokens.Token()
		if err != nil {
			return Value{}, fmt.Errorf("amqp: reading JSON: %w", err)
		}
		key := token.(string)
		if len(key) > MaxShortString {
			return Value{}, ErrLongString
		}
		v, err := d.value()
		if err != nil {
			return Value{}, err
		}
		if i, again := at[key]; again {
			t[i].Value = v
			continue
		}
		at[key] = len(t)
		t = append(t, Field{Key: key, Value: v})
	}
	return TableOf(t), nil
}

func (d *jsonDecoder) array() (Value, error) {
	var values []Value
	for d.tokens.More() {
		v, err := d.value()
		if err != nil {
			return Value{}, err
		}
		values = append(values, v)
	}
	return ArrayOf(values...), nil
}

func (d *jsonDecoder) number(text string) (Value, error) {
	if strings.ContainsAny(text, ".eE") {
		f, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return Value{}, fmt.Errorf("amqp: reading JSON: %w", err)
		}
		return Double(f), nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		if seconds, err := strconv.ParseUint(text, 10, 64); err == nil && d.own {
			return Timestamp(seconds), nil
		}
		return Value{}, fmt.Errorf("amqp: reading JSON: %w", err)
	}
	return Long(n), nil
}
