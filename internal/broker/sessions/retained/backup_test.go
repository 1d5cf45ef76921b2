package retained

import (
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/protocol"
)

func TestParseTableBlock_ConvertsWallTimes(t *testing.T) {
	steady.Process{}.Step(time.Hour)
	defer steady.Process{}.Step(-time.Hour)
	const saved = 1_000_000
	d := delayedWill{Retained: protocol.Retained{Topic: "t", Expires: time.UnixMilli(saved)}, due: saved}
	d.Header = amqp.AppendHeaderPayload(nil, 4, &amqp.PropertyList{})
	m := archive.Message{Payload: append(d.appendHead(appendTableField(nil, "client")), "body"...), Time: saved}
	list, err := parseTableBlock(KindWill, m.Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	d, _ = decodeWill(list[0].Value)
	for i, got := range []time.Time{time.UnixMilli(d.due), d.Expires, timeOf(list[0].Expires)} {
		if moved := got.Sub(time.UnixMilli(saved)); moved.Round(time.Minute) != time.Hour || string(d.Body) != "body" {
			t.Errorf("time %d has moved by %v, and the body is %q", i, moved, d.Body)
		}
	}
}
