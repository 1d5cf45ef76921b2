package node

import (
	"encoding/binary"
	"net/http"
	"net/url"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/api/archive"
)

// Retain sets the retained messages of topics without an MQTT client, as a restore does.
func (n *Node) Retain(vhost string, bodies map[string]string) {
	var block []byte
	for topic, body := range bodies {
		header := amqp.AppendHeaderPayload(nil, uint64(len(body)), &amqp.PropertyList{DeliveryMode: 2})
		var m archive.Message
		for _, field := range []string{topic, "amq.topic", strings.ReplaceAll(topic, "/", "."), string(header)} {
			m.Payload = append(binary.AppendUvarint(m.Payload, uint64(len(field))), field...)
		}
		m.Payload = append(m.Payload, body...)
		block = m.Append(block)
	}
	n.Ask(http.MethodPost, "/api/restore/retained/"+url.PathEscape(vhost), string(block))
}
