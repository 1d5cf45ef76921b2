package mgmt

import (
	"bufio"
	"encoding/binary"
	"net/http"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
)

// A client that saves a whole queue would spend most of its time on parsing bodies and properties out of JSON. So it can ask for
// a raw page: one line of JSON with the cursor and the exchange of each message, and then each message's routing key, content header
// and body as they are on the wire, each behind its length in four bytes. JSON could not carry a routing key that is not UTF-8.

// wantsRawPage reports whether the client names the media type of a raw page. A wildcard stands for JSON.
func (c *call) wantsRawPage() bool {
	offers := c.r.Header.Values("Accept")
	return strings.Contains(strings.Join(offers, ","), nodeclient.RawPage) && accepts(offers, nodeclient.RawPage)
}

// respondRawPage is respondPage for a raw page. It does not compress the page, which would cost more than all the rest.
func (c *call) respondRawPage(head object, n int, message func(i int) (msg *broker.Message, unreadable bool)) error {
	c.w.Header().Set("Content-Type", nodeclient.RawPage)
	c.w.WriteHeader(http.StatusOK)
	out := bufio.NewWriterSize(&deadlineWriter{c.w, c}, jsonshape.FlushAt)
	e := new(encoder)
	e.Reset(func(e *encoder) {
		_, _ = out.Write(e.Buf) // an error means that the client is gone
		e.Buf = e.Buf[:0]
	})
	encodePage(e, head, n, func(i int) object {
		msg, unreadable := message(i)
		return obj(m("exchange", str(msg.Exchange)), m("payload_bytes", integer(msg.Size)),
			m("redelivered", onlyTrue(msg.Redelivered)), m("unreadable", onlyTrue(unreadable)))
	})
	e.Raw([]byte("\n"))
	e.Flush(e)
	var header []byte
	for i := range n {
		msg, _ := message(i)
		header = amqp.AppendHeaderPayload(header[:0], uint64(msg.Size), &msg.Properties)
		for _, part := range [][]byte{[]byte(msg.RoutingKey), header, msg.Body} {
			_, _ = out.Write(binary.BigEndian.AppendUint32(out.AvailableBuffer(), uint32(len(part))))
			_, _ = out.Write(part)
		}
	}
	_ = out.Flush()
	return nil
}
