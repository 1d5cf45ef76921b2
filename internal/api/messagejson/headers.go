package messagejson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"amqpd/amqp"
)

// This file has the JSON form of headers. Strings, booleans, null, arrays and 64-bit integers are plain JSON. Every other value
// is an object with one field that names its type, such as {"int32": 5} or {"table": {"a": 1}}.

// maxDepth limits the nesting of tables and arrays, because each level copies all that it contains.
const maxDepth = 1000

var (
	errTooDeep = fmt.Errorf("the headers are nested more than %d levels deep", maxDepth)
	errUntyped = errors.New(`an object must name one type, as in {"int32": 5} or {"table": {"a": 1}}`)
)

var integerTypes = map[byte]string{
	amqp.KindByte: "int8", amqp.KindUnsignedByte: "uint8", amqp.KindShort: "int16", amqp.KindUnsignedShort: "uint16",
	amqp.KindInt: "int32", amqp.KindUnsignedInt: "uint32",
}

// headerWriter writes tables in the order of their fields, which a Go map would lose.
type headerWriter struct {
	bytes.Buffer
	depth int
	err   error
}

func (w *headerWriter) text(s string) {
	_ = newEncoder(w).Encode(encodeText(s)) // a string cannot fail
	w.Truncate(w.Len() - len("\n"))
}

// list writes n items between two brackets.
func (w *headerWriter) list(opening, closing byte, n int, item func(i int)) {
	if w.depth == maxDepth {
		w.err = errTooDeep
		return
	}
	w.depth++
	w.WriteByte(opening)
	for i := range n {
		if i > 0 {
			w.WriteByte(',')
		}
		item(i)
	}
	w.WriteByte(closing)
	w.depth--
}

func (w *headerWriter) table(table amqp.Table) {
	w.list('{', '}', len(table), func(i int) {
		w.text(table[i].Key)
		w.WriteByte(':')
		w.value(table[i].Value)
	})
}

func (w *headerWriter) value(v amqp.Value) {
	switch v.Kind() {
	case amqp.KindLongStr:
		text, _ := v.Str()
		w.text(text)
	case amqp.KindArray:
		items, _ := v.Array()
		w.list('[', ']', len(items), func(i int) { w.value(items[i]) })
	case amqp.KindTable:
		table, _ := v.Table()
		w.WriteString(`{"table":`)
		w.table(table)
		w.WriteByte('}')
	default:
		w.WriteString(scalarJSON(v))
	}
}

// scalarJSON returns the form of a value that is no string, array or table.
func scalarJSON(v amqp.Value) string {
	n, _ := v.Int()
	f, _ := v.Float()
	if name, isNarrow := integerTypes[v.Kind()]; isNarrow {
		return fmt.Sprintf(`{%q:%d}`, name, n)
	}
	switch v.Kind() {
	case amqp.KindBool:
		b, _ := v.Bool()
		return strconv.FormatBool(b)
	case amqp.KindLong, amqp.KindLongAlias:
		return strconv.FormatInt(n, 10)
	case amqp.KindFloat:
		return fmt.Sprintf(`{"float32":%s}`, floatJSON(f, 32))
	case amqp.KindDouble:
		return fmt.Sprintf(`{"float64":%s}`, floatJSON(f, 64))
	case amqp.KindDecimal:
		scale, digits, _ := v.Decimal()
		return fmt.Sprintf(`{"decimal":[%d,%d]}`, int32(digits), scale)
	case amqp.KindTimestamp:
		seconds, _ := v.Time()
		return fmt.Sprintf(`{"timestamp":%d}`, int64(seconds))
	case amqp.KindBinary:
		data, _ := v.Binary()
		return fmt.Sprintf(`{"bytes":%q}`, base64.StdEncoding.EncodeToString([]byte(data)))
	}
	return "null"
}

// floatJSON returns a JSON number, or a string for the values that JSON lacks.
func floatJSON(f float64, bits int) string {
	text := strconv.FormatFloat(f, 'g', -1, bits)
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return strconv.Quote(text)
	}
	return text
}

// ParseValue reads the value of one header.
func ParseValue(text []byte) (amqp.Value, error) {
	r := headerReader{Decoder: NewDecoder(bytes.NewReader(text))}
	return r.value()
}

// headerReader reads tables token by token, and so keeps the order of their fields.
type headerReader struct {
	*json.Decoder
	untyped bool // the input has the form of the HTTP API, in which every object is a table
	depth   int
}

// list calls item until an object or an array ends. The opening bracket has been read.
func (r *headerReader) list(item func() error) error {
	if r.depth == maxDepth {
		return errTooDeep
	}
	r.depth++
	for r.More() {
		if err := item(); err != nil {
			return err
		}
	}
	r.depth--
	_, err := r.Token()
	return err
}

// name reads the name of an object's next field.
func (r *headerReader) name() (string, error) {
	token, err := r.Token()
	name, _ := token.(string)
	return name, err
}

func (r *headerReader) table() (amqp.Table, error) {
	token, err := r.Token()
	if err != nil || token != json.Delim('{') {
		return nil, errors.New("a table must be an object")
	}
	return r.fields()
}

// fields reads the rest of a table, whose opening bracket has been read.
func (r *headerReader) fields() (table amqp.Table, err error) {
	err = r.list(func() error {
		encoded, err := r.name()
		if err != nil {
			return err
		}
		name, err := text(encoded).decodeShort("the name of a header")
		if err != nil {
			return err
		}
		value, err := r.value()
		if err != nil && !errors.Is(err, errTooDeep) {
			return fmt.Errorf("header %q: %w", name, err)
		}
		table = append(table, amqp.Field{Key: name, Value: value})
		return err
	})
	return table, err
}

// value reads any value. A plain number with a fraction is a float64.
func (r *headerReader) value() (amqp.Value, error) {
	token, err := r.Token()
	if err != nil {
		return amqp.Value{}, err
	}
	switch v := token.(type) {
	case string:
		decoded, err := text(v).decode()
		return amqp.LongStr(decoded), err
	case bool:
		return amqp.Bool(v), nil
	case json.Number:
		if strings.ContainsAny(string(v), ".eE") {
			return parseScalar("float64", v)
		}
		return parseScalar("int64", v)
	case json.Delim:
		if v == '[' {
			return r.array()
		}
		return r.object()
	}
	return amqp.Void(), nil
}

func (r *headerReader) array() (amqp.Value, error) {
	var items []amqp.Value
	err := r.list(func() error {
		item, err := r.value()
		items = append(items, item)
		return err
	})
	return amqp.ArrayOf(items...), err
}

// object reads the rest of an object, whose opening bracket has been read.
func (r *headerReader) object() (amqp.Value, error) {
	if r.untyped {
		table, err := r.fields()
		return amqp.TableOf(table), err
	}
	if !r.More() {
		return amqp.Value{}, errUntyped
	}
	name, err := r.name()
	if err != nil {
		return amqp.Value{}, err
	}
	value, err := r.typed(name)
	if err != nil {
		return value, err
	}
	if r.More() {
		return value, errUntyped
	}
	_, err = r.Token()
	return value, err
}

// typed reads the content of an object that names a type.
func (r *headerReader) typed(name string) (amqp.Value, error) {
	if name == "table" {
		table, err := r.table()
		return amqp.TableOf(table), err
	}
	var content any
	if err := r.Decode(&content); err != nil {
		return amqp.Value{}, err
	}
	return parseScalar(name, content)
}

// scalarTypes has a parser for each type that an object can name, except for tables.
var scalarTypes = map[string]func(content any) (amqp.Value, error){
	"int8": integerParser(amqp.Byte), "uint8": integerParser(amqp.UnsignedByte),
	"int16": integerParser(amqp.Short), "uint16": integerParser(amqp.UnsignedShort),
	"int32": integerParser(amqp.Int32), "uint32": integerParser(amqp.Uint32), "int64": integerParser(amqp.Long),
	"timestamp": integerParser(func(seconds int64) amqp.Value { return amqp.Timestamp(uint64(seconds)) }),
	"float32":   floatParser(32, amqp.Float), "float64": floatParser(64, amqp.Double),
	"decimal": parseDecimal, "bytes": parseBytes,
}

func parseScalar(name string, content any) (amqp.Value, error) {
	parse, known := scalarTypes[name]
	if !known {
		return amqp.Value{}, errUntyped
	}
	value, err := parse(content)
	if err != nil {
		return value, fmt.Errorf("%v is no valid value of the type %s", content, name)
	}
	return value, nil
}

type integer interface {
	int8 | uint8 | int16 | uint16 | int32 | uint32 | int64
}

func parseInteger[T integer](content any) (T, error) {
	n, err := strconv.ParseInt(fmt.Sprint(content), 10, 64)
	if err == nil && int64(T(n)) != n {
		err = strconv.ErrRange
	}
	return T(n), err
}

func integerParser[T integer](valueOf func(T) amqp.Value) func(any) (amqp.Value, error) {
	return func(content any) (amqp.Value, error) {
		n, err := parseInteger[T](content)
		return valueOf(n), err
	}
}

// floatParser returns a parser that refuses NaN and infinity, for which a broker would close the connection.
func floatParser[T float32 | float64](bits int, valueOf func(T) amqp.Value) func(any) (amqp.Value, error) {
	return func(content any) (amqp.Value, error) {
		f, err := strconv.ParseFloat(fmt.Sprint(content), bits)
		if math.IsNaN(f) || math.IsInf(f, 0) {
			err = strconv.ErrRange
		}
		return valueOf(T(f)), err
	}
}

// parseDecimal reads the digits and the scale of a decimal: [314, 2] is 3.14.
func parseDecimal(content any) (amqp.Value, error) {
	parts, _ := content.([]any)
	if len(parts) != 2 {
		return amqp.Value{}, strconv.ErrSyntax
	}
	digits, digitsErr := parseInteger[int32](parts[0])
	scale, scaleErr := parseInteger[uint8](parts[1])
	return amqp.Decimal(scale, uint32(digits)), errors.Join(digitsErr, scaleErr)
}

func parseBytes(content any) (amqp.Value, error) {
	encoded, isText := content.(string)
	if !isText {
		return amqp.Value{}, strconv.ErrSyntax
	}
	data, err := base64.StdEncoding.DecodeString(encoded)
	return amqp.Binary(data), err
}
