package message

import (
	"bytes"
	"testing"

	"amqpd/amqp"
)

// edited returns p after the header edit f, and checks that f leaves its input and the body size alone.
func edited(t *testing.T, p amqp.PropertyList, f func([]byte) []byte) amqp.PropertyList {
	t.Helper()
	header := amqp.AppendHeaderPayload(nil, 77, &p)
	was := bytes.Clone(header)
	out := f(header)
	if !bytes.Equal(header, was) {
		t.Error("the header that was edited changed in place")
	}
	if BodySize(out) != 77 {
		t.Errorf("body size %d, want 77", BodySize(out))
	}
	properties := Properties(out)
	list, err := properties.List()
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestHeaderEdits(t *testing.T) {
	full := amqp.PropertyList{
		ContentType: "text/plain", CorrelationID: "c", AppID: "a", DeliveryMode: 2,
		Headers: amqp.Table{
			{Key: "BCC", Value: amqp.ArrayOf(amqp.LongStr("secret"))},
			{Key: "x-delay", Value: amqp.Int32(500)},
			{Key: "z", Value: amqp.Long(1)},
		},
	}
	for _, row := range []struct {
		name string
		edit func([]byte) []byte
		in   amqp.PropertyList
		want amqp.Table
	}{
		{"BCC is removed", func(h []byte) []byte { return WithoutHeader(h, "BCC") }, full, full.Headers[1:]},
		{"no BCC", func(h []byte) []byte { return WithoutHeader(h, "BCC") }, amqp.PropertyList{AppID: "a"}, nil},
		{"delivery count", func(h []byte) []byte { return Counts{Deliveries: 3}.In(h) }, amqp.PropertyList{AppID: "a"},
			amqp.Table{{Key: "x-delivery-count", Value: amqp.Long(3)}}},
		{"delivery count again", func(h []byte) []byte { return Counts{Deliveries: 4}.In(Counts{Deliveries: 3}.In(h)) },
			amqp.PropertyList{AppID: "a"}, amqp.Table{{Key: "x-delivery-count", Value: amqp.Long(4)}}},
	} {
		t.Run(row.name, func(t *testing.T) {
			got := edited(t, row.in, row.edit)
			if len(got.Headers) != len(row.want) || len(row.want) > 0 && !got.Headers.Equal(row.want) {
				t.Errorf("headers %v, want %v", got.Headers.Canonical(), row.want.Canonical())
			}
			if got.AppID != row.in.AppID || got.CorrelationID != row.in.CorrelationID || got.DeliveryMode != row.in.DeliveryMode {
				t.Errorf("other properties changed: %+v", got)
			}
		})
	}
}
