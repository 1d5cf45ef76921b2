package message

import (
	"bytes"
	"strings"
	"testing"

	"amqpd/amqp"
)

func TestSplit(t *testing.T) {
	for _, row := range []struct{ exchange, key, body string }{
		{"", "", ""},
		{"", "q", "b"},
		{"x", "", strings.Repeat("b", 70000)},
		{strings.Repeat("x", 255), strings.Repeat("k", 255), "body"},
	} {
		env, err := amqp.AppendEnvelope(nil, row.exchange, row.key)
		if err != nil {
			t.Fatal(err)
		}
		header := amqp.AppendHeaderPayload(nil, uint64(len(row.body)), &amqp.PropertyList{ContentType: "text/plain", Priority: 3})
		e, h, b := Split(bytes.Join([][]byte{env, header, []byte(row.body)}, nil))
		if !bytes.Equal(e, env) || !bytes.Equal(h, header) || string(b) != row.body {
			t.Errorf("%.20q %.20q: %d, %d and %d bytes", row.exchange, row.key, len(e), len(h), len(b))
		}
	}
}

func TestSplit_HidesBCC(t *testing.T) {
	headers := amqp.Table{{Key: "BCC", Value: amqp.ArrayOf(amqp.LongStr("hidden"))}}
	header := amqp.AppendHeaderPayload(nil, 4, &amqp.PropertyList{Headers: headers})
	stored := bytes.Join([][]byte{{0, 0}, MarkBCC(header), []byte("body")}, nil)
	if _, h, _, hasBCC := SplitWithBCC(stored); !hasBCC || !bytes.Equal(h, header) {
		t.Errorf("with BCC: got %q, %t", h, hasBCC)
	}
	if _, h, body := Split(stored); bytes.Contains(h, []byte("hidden")) || h[weightAt] != 0 || string(body) != "body" {
		t.Errorf("for a client: got %q and %q", h, body)
	}
}

// Split accepts everything that Valid accepts.
func FuzzSplit(f *testing.F) {
	f.Add(append(amqp.AppendHeaderPayload([]byte("\x01x\x01k"), 4, &amqp.PropertyList{AppID: "a"}), "body"...))
	f.Add(append([]byte{0, 0, 0, 60, 0, bccMark}, make([]byte, 8)...))
	f.Fuzz(func(t *testing.T, stored []byte) {
		if !Valid(stored) {
			return
		}
		if envelope, header, body, _ := SplitWithBCC(stored); len(envelope)+len(header)+len(body) != len(stored) || BodySize(header) != len(body) {
			t.Fatalf("%d, %d and %d bytes of %d", len(envelope), len(header), len(body), len(stored))
		}
		Split(stored)
	})
}
