package cli

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file has the JSON form of headers. Strings, booleans, null, arrays and 64-bit integers are plain JSON. Every other value
// is an object with one field that names its type, such as {"int32": 5} or {"table": {"a": 1}}.

func encodeTable(table amqp.Table) map[string]any {
	fields := make(map[string]any, len(table))
	for name, value := range table {
		fields[string(encodeText(name))] = encodeValue(value)
	}
	return fields
}

func encodeValue(value any) any {
	typed := func(name string, value any) any { return map[string]any{name: value} }
	switch v := value.(type) {
	case string:
		return encodeText(v)
	case []any:
		items := make([]any, len(v))
		for i, item := range v {
			items[i] = encodeValue(item)
		}
		return items
	case int8, uint8, int16, uint16, int32, uint32:
		return typed(fmt.Sprintf("%T", v), v)
	case float32:
		return typed("float32", encodeFloat(float64(v), 32))
	case float64:
		return typed("float64", encodeFloat(v, 64))
	case amqp.Decimal:
		return typed("decimal", []any{v.Value, v.Scale})
	case time.Time:
		return typed("timestamp", v.Unix())
	case []byte:
		return typed("bytes", base64.StdEncoding.EncodeToString(v))
	case amqp.Table:
		return typed("table", encodeTable(v))
	}
	return value // nil, bool or int64
}

// encodeFloat returns a JSON number, or a string for the values that JSON lacks.
func encodeFloat(f float64, bits int) any {
	text := strconv.FormatFloat(f, 'g', -1, bits)
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return text
	}
	return json.Number(text)
}

// markTables converts headers in place from the form of the HTTP API, in which every object is a table.
func markTables(fields map[string]any) {
	for name, value := range fields {
		fields[name] = withTablesMarked(value)
	}
}

func withTablesMarked(value any) any {
	switch v := value.(type) {
	case map[string]any:
		markTables(v)
		return map[string]any{"table": v}
	case []any:
		for i := range v {
			v[i] = withTablesMarked(v[i])
		}
	}
	return value
}

func decodeTable(fields map[string]any) (amqp.Table, error) {
	table := make(amqp.Table, len(fields))
	for encoded, value := range fields {
		name, err := jsonText(encoded).decodeShort("the name of a header")
		if err != nil {
			return nil, err
		}
		table[name], err = decodeValue(value)
		if err != nil {
			return nil, fmt.Errorf("header %q: %w", name, err)
		}
	}
	return table, nil
}

// decodeValue converts a value that was decoded from JSON, with json.Number. A plain number with a fraction is a float64.
func decodeValue(value any) (any, error) {
	switch v := value.(type) {
	case string:
		return jsonText(v).decode()
	case json.Number:
		if strings.ContainsAny(string(v), ".eE") {
			return decodeTyped("float64", v)
		}
		return decodeTyped("int64", v)
	case []any:
		items := make([]any, len(v))
		for i := range v {
			item, err := decodeValue(v[i])
			if err != nil {
				return nil, err
			}
			items[i] = item
		}
		return items, nil
	case map[string]any:
		for name, content := range v {
			if len(v) == 1 {
				return decodeTyped(name, content)
			}
		}
		return nil, errUntyped
	}
	return value, nil // nil or bool
}

var errUntyped = errors.New(`an object must name one type, as in {"int32": 5} or {"table": {"a": 1}}`)

// decodeTyped converts the content of an object that names a type.
func decodeTyped(name string, content any) (value any, err error) {
	switch name {
	case "int8":
		value, err = decodeInteger[int8](content)
	case "uint8":
		value, err = decodeInteger[uint8](content)
	case "int16":
		value, err = decodeInteger[int16](content)
	case "uint16":
		value, err = decodeInteger[uint16](content)
	case "int32":
		value, err = decodeInteger[int32](content)
	case "uint32":
		value, err = decodeInteger[uint32](content)
	case "int64":
		value, err = decodeInteger[int64](content)
	case "float32":
		var f float64
		f, err = strconv.ParseFloat(fmt.Sprint(content), 32)
		value = float32(f)
	case "float64":
		value, err = strconv.ParseFloat(fmt.Sprint(content), 64)
	case "timestamp":
		var seconds int64
		seconds, err = decodeInteger[int64](content)
		value = time.Unix(seconds, 0)
	case "decimal":
		value, err = decodeDecimal(content)
	case "bytes":
		encoded, isText := content.(string)
		if !isText {
			return nil, errors.New("bytes must be a string in base64")
		}
		value, err = base64.StdEncoding.DecodeString(encoded)
	case "table":
		fields, isObject := content.(map[string]any)
		if !isObject {
			return nil, errors.New("a table must be an object")
		}
		return decodeTable(fields)
	default:
		return nil, errUntyped
	}
	if err != nil {
		return nil, fmt.Errorf("%v is no valid value of the type %s", content, name)
	}
	return value, nil
}

func decodeInteger[T int8 | uint8 | int16 | uint16 | int32 | uint32 | int64](content any) (T, error) {
	n, err := strconv.ParseInt(fmt.Sprint(content), 10, 64)
	if err == nil && int64(T(n)) != n {
		err = strconv.ErrRange
	}
	return T(n), err
}

// decodeDecimal reads the digits and the scale of a decimal: [314, 2] is 3.14.
func decodeDecimal(content any) (amqp.Decimal, error) {
	parts, _ := content.([]any)
	if len(parts) != 2 {
		return amqp.Decimal{}, strconv.ErrSyntax
	}
	digits, digitsErr := decodeInteger[int32](parts[0])
	scale, scaleErr := decodeInteger[uint8](parts[1])
	return amqp.Decimal{Value: digits, Scale: scale}, errors.Join(digitsErr, scaleErr)
}
