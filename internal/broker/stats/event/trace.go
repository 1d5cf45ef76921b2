package event

import (
	"amqpd/amqp"
	"amqpd/exchange"
)

// RoutingKeys returns a message's routing key followed by its CC and BCC keys.
func RoutingKeys(key, headers []byte) amqp.Value {
	keys := []amqp.Value{amqp.LongStr(string(key))}
	if cc, bcc, refused := exchange.SenderKeys(headers); refused == nil {
		for _, more := range []exchange.Keys{cc, bcc} {
			for key := range more.All() {
				keys = append(keys, amqp.LongStr(string(key)))
			}
		}
	}
	return amqp.ArrayOf(keys...)
}

// PropertyTable converts message properties to a table keyed by property name.
func PropertyTable(p *amqp.Properties) (t amqp.Table) {
	for _, f := range []struct {
		flag  uint16
		name  string
		value func() amqp.Value
	}{
		{amqp.FlagContentType, "content_type", func() amqp.Value { return amqp.LongStr(string(p.ContentType)) }},
		{amqp.FlagContentEncoding, "content_encoding", func() amqp.Value { return amqp.LongStr(string(p.ContentEncoding)) }},
		{amqp.FlagHeaders, "headers", func() amqp.Value { headers, _ := amqp.ParseTable(p.Headers); return amqp.TableOf(headers) }},
		{amqp.FlagDeliveryMode, "delivery_mode", func() amqp.Value { return amqp.Int32(int32(p.DeliveryMode)) }},
		{amqp.FlagPriority, "priority", func() amqp.Value { return amqp.Int32(int32(p.Priority)) }},
		{amqp.FlagCorrelationID, "correlation_id", func() amqp.Value { return amqp.LongStr(string(p.CorrelationID)) }},
		{amqp.FlagReplyTo, "reply_to", func() amqp.Value { return amqp.LongStr(string(p.ReplyTo)) }},
		{amqp.FlagExpiration, "expiration", func() amqp.Value { return amqp.LongStr(string(p.Expiration)) }},
		{amqp.FlagMessageID, "message_id", func() amqp.Value { return amqp.LongStr(string(p.MessageID)) }},
		{amqp.FlagTimestamp, "timestamp", func() amqp.Value { return amqp.Long(int64(p.Timestamp)) }},
		{amqp.FlagType, "type", func() amqp.Value { return amqp.LongStr(string(p.Type)) }},
		{amqp.FlagUserID, "user_id", func() amqp.Value { return amqp.LongStr(string(p.UserID)) }},
		{amqp.FlagAppID, "app_id", func() amqp.Value { return amqp.LongStr(string(p.AppID)) }},
		{amqp.FlagClusterID, "cluster_id", func() amqp.Value { return amqp.LongStr(string(p.ClusterID)) }},
	} {
		if p.Has(f.flag) {
			t = append(t, amqp.Field{Key: f.name, Value: f.value()})
		}
	}
	return t
}
