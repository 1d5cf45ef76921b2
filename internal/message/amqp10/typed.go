package amqp10

import "amqpd/amqp"

// HeaderTyped is a table with the encodings of the annotations that consumers have added, where the header of the same
// name cannot hold the type. Those of the publisher are in the trailer instead.
const HeaderTyped = "x-amqpd-typed"

// OutcomeHeaders converts the annotations of the outcome modified. Only those whose name begins with "x-" count.
func OutcomeHeaders(annotations Value) (headers amqp.Table) {
	_, fits := annotations.Table()
	if !fits {
		return nil
	}
	var typed amqp.Table
	for p := range annotations.Pairs() {
		name := shortText(p.Key)
		field, _ := p.Value.Field()
		if !isAnnotation(name) || string(name) == HeaderTyped {
			continue
		}
		headers = append(headers, amqp.Field{Key: string(name), Value: field})
		if p.EncodedValue[0] == CodeDescribed || !keepsType(p.Value) {
			typed = append(typed, amqp.Field{Key: string(name), Value: amqp.Binary(p.EncodedValue)})
		}
	}
	if typed != nil {
		headers = append(headers, amqp.Field{Key: HeaderTyped, Value: amqp.TableOf(typed)})
	}
	return headers
}

// keepsType reports whether a value is the same after a conversion to a header and back.
func keepsType(v Value) bool {
	switch v.Code {
	case CodeString:
		return true
	case CodeUlong0, CodeSmallUlong, CodeUlong, CodeTimestamp:
		return false
	}
	_, isNumber := appendNumber(nil, v)
	return isNumber
}

// typedAnnotations is a decoded HeaderTyped.
type typedAnnotations map[string][]byte

func typedOf(headers []byte) typedAnnotations {
	table, _ := amqp.Lookup(headers, HeaderTyped)
	if table.Kind != amqp.KindTable {
		return nil
	}
	typed := typedAnnotations{}
	for name, v := range amqp.Fields(table.Data) {
		typed[string(name)] = v.Data
	}
	return typed
}

// appendValue appends the value of a header. Any publisher can write HeaderTyped, so an encoding counts only if it is
// well formed and converts to that value.
func (typed typedAnnotations) appendValue(b, name []byte, header amqp.RawValue) []byte {
	encoded := typed[string(name)]
	delete(typed, string(name)) // a repeated header must not repeat the work
	v, rest, ok := Next(encoded)
	if !ok || len(rest) > 0 || !v.WellFormed() {
		return appendValue(b, header, 0)
	}
	field, _ := v.Field()
	if field != header.Value() {
		return appendValue(b, header, 0)
	}
	return append(b, encoded...)
}
