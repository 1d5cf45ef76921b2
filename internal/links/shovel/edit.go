package shovel

import (
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient"
)

func (r *run) kind() string {
	if r.parameter == nil {
		return "static"
	}
	return "dynamic"
}

// forwardHeader returns the encoded entry for x-shovelled, or nil if the shovel adds none.
func (r *run) forwardHeader(src, dest amqpclient.URI) []byte {
	if !r.forwardHeaders {
		return nil
	}
	var t amqp.Table
	add := func(key, value string) { t = append(t, amqp.Field{Key: key, Value: amqp.LongStr(value)}) }
	add("shovelled-by", r.b.ClusterName())
	add("shovel-name", r.l.Name)
	add("shovel-type", r.kind())
	if r.parameter != nil {
		add("shovel-vhost", r.l.Vhost)
		for _, e := range []*end{&r.src, &r.dest} {
			e.describe(func(key, value string) { add(e.side+"-"+key, value) })
		}
	}
	add("src-uri", src.String())
	add("dest-uri", dest.String())
	t.Sort()
	fields, _ := t.MarshalBinary() // it cannot fail
	return fields
}

// editor returns the function that readdresses each message and sets its properties. That does not allocate.
func (d *definition) editor(forwardHeader []byte) func(*amqpclient.Message) {
	exchange, key := bytesOf(d.dest.exchange), bytesOf(d.dest.key)
	if d.dest.queue != nil {
		exchange, key = []byte{}, bytesOf(d.dest.queue)
	}
	var setters []func(*amqp.Properties)
	for name, value := range d.properties {
		setters = append(setters, setter(name, value))
	}
	return func(m *amqpclient.Message) {
		if exchange != nil {
			m.Exchange = exchange
		}
		if key != nil {
			m.RoutingKey = key
		}
		for _, set := range setters {
			set(m.Properties())
		}
		if forwardHeader != nil {
			m.PrependHeader("x-shovelled", forwardHeader)
		}
		if d.timestampHeader {
			m.SetHeader("x-shovelled-timestamp", amqp.Long(time.Now().Unix()))
		}
	}
}

// bytesOf returns nil only for nil.
func bytesOf(text *string) []byte {
	if text == nil {
		return nil
	}
	return append([]byte{}, *text...)
}

// setter returns the function that sets one of propertyKeys to a validated value.
func setter(name string, value any) func(*amqp.Properties) {
	n, _ := amqpclient.Number(value)
	s, _ := value.(string)
	text := []byte(s)
	type p = amqp.Properties
	return map[string]func(*p){
		"content_type":     func(p *p) { p.Flags |= amqp.FlagContentType; p.ContentType = text },
		"content_encoding": func(p *p) { p.Flags |= amqp.FlagContentEncoding; p.ContentEncoding = text },
		"delivery_mode":    func(p *p) { p.Flags |= amqp.FlagDeliveryMode; p.DeliveryMode = byte(n) },
		"priority":         func(p *p) { p.Flags |= amqp.FlagPriority; p.Priority = byte(n) },
		"correlation_id":   func(p *p) { p.Flags |= amqp.FlagCorrelationID; p.CorrelationID = text },
		"reply_to":         func(p *p) { p.Flags |= amqp.FlagReplyTo; p.ReplyTo = text },
		"expiration":       func(p *p) { p.Flags |= amqp.FlagExpiration; p.Expiration = text },
		"message_id":       func(p *p) { p.Flags |= amqp.FlagMessageID; p.MessageID = text },
		"timestamp":        func(p *p) { p.Flags |= amqp.FlagTimestamp; p.Timestamp = uint64(n) },
		"type":             func(p *p) { p.Flags |= amqp.FlagType; p.Type = text },
		"user_id":          func(p *p) { p.Flags |= amqp.FlagUserID; p.UserID = text },
		"app_id":           func(p *p) { p.Flags |= amqp.FlagAppID; p.AppID = text },
		"cluster_id":       func(p *p) { p.Flags |= amqp.FlagClusterID; p.ClusterID = text },
	}[name]
}
