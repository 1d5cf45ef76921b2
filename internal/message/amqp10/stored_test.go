package amqp10

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/message"
)

func storedSamples() [][]byte {
	of := func(code byte, v any) []byte { return Append(AppendDescriptor(nil, code), v) }
	front := slices.Concat(
		of(SectionHeader, List{true, uint8(4), uint32(1000)}), of(SectionDeliveryAnnotations, Map{Symbol("x-d"), true}),
		of(SectionAnnotations, Map{Symbol("x-cc"), List{"k"}, Symbol("x-exchange"), "old", uint64(3), nil}),
		of(SectionProperties, List{[]byte{0xff}, nil, "to", "subject"}),
	)
	return [][]byte{
		slices.Concat(front, of(SectionApplication, Map{"b", uint64(1), "x-a", "1"}), of(SectionData, []byte("body"))),
		slices.Concat(front, of(SectionData, []byte{}), of(SectionData, []byte("a")), of(SectionData, []byte("b")), of(SectionFooter, Map{})),
		slices.Concat(of(SectionSequence, List{"a"}), of(SectionSequence, List{})),
		of(SectionValue, "text"), of(SectionData, nil),
		slices.Concat(front, of(SectionApplication, Map{"large", strings.Repeat("x", maxHeaders)}), of(SectionValue, "text")),
	}
}

// FuzzStored checks that a message that is accepted comes back exact, also after the broker has edited its headers.
func FuzzStored(f *testing.F) {
	for _, sample := range storedSamples() {
		f.Add(sample, false)
		f.Add(sample, true)
	}
	f.Fuzz(func(t *testing.T, encoded []byte, unwrap bool) {
		var m, back Message
		var d Decoder
		if streamed := slices.Concat(AppendStreamed(nil, encoded, 7)); back.Parse(streamed) == errSections {
			t.Fatalf("a stream delivers %x", streamed)
		}
		if m.Parse(encoded) != nil {
			return
		}
		header, body, err := d.AppendStored(nil, &m, unwrap)
		if err != nil {
			return
		}
		if p := message.Properties(header); p.DeliveryMode == 0 || (p.DeliveryMode == 2) != m.header[0].IsTrue() || message.BodySize(header) != len(body) {
			t.Fatalf("the content header is %x", header)
		}
		edited := message.EditHeaders(header, func(t amqp.Table) amqp.Table { return t.With("x-added", amqp.Bool(true)) })
		for _, header := range [][]byte{header, edited} {
			delivered := slices.Concat(AppendMessage(nil, []byte{0, 0}, header, body, History{}))
			if err := back.Parse(delivered); err != nil || !bytes.Equal(back.whole, m.whole) {
				t.Fatalf("%v: got %x", err, delivered)
			}
		}
		if !back.Annotation("x-added").IsTrue() {
			t.Error("the added header is no annotation")
		}
	})
}

func TestStored_DoesNotAllocate(t *testing.T) {
	var m Message
	var d Decoder
	encoded, header, out := storedSamples()[0], make([]byte, 0, 1000), make([]byte, 0, 1000)
	allocations := testing.AllocsPerRun(10, func() {
		if err := m.Parse(encoded); err != nil {
			t.Fatal(err)
		}
		header, body, _ := d.AppendStored(header, &m, false)
		AppendMessage(out, []byte{0, 0}, header, body, History{})
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
