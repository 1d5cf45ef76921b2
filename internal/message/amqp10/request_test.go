package amqp10

import (
	"slices"
	"testing"
)

func TestParseRequest_TakesAnyOrder(t *testing.T) {
	properties := AppendComposite(nil, SectionProperties, "id", nil, "/queues/q", "DELETE")
	body := Append(AppendDescriptor(nil, SectionValue), "text")
	for _, encoded := range [][]byte{slices.Concat(properties, body), slices.Concat(body, properties)} {
		var m Message
		err := m.ParseRequest(encoded)
		if err != nil || string(m.Property(FieldSubject).Data) != "DELETE" || string(m.Value.Data) != "text" {
			t.Errorf("%x: got %+v, %v", encoded, m, err)
		}
		if m.ParseRequest(encoded[:len(encoded)-1]) == nil {
			t.Errorf("%x is accepted without its last byte", encoded)
		}
	}
}
