package shovel

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient"
	"amqpd/internal/message/amqp10"
)

// fieldKeys lists the keys of dest-properties, in the order of the properties section.
var fieldKeys = keysOf(`message_id:text user_id:text to:text subject:text reply_to:text correlation_id:text content_type:text
	content_encoding:text absolute_expiry_time:number creation_time:number group_id:text group_sequence:number reply_to_group_id:text`)

// address returns the address of an end that speaks AMQP 1.0, and refuses the keys that it cannot obey.
func (r *reader) address(side string) string {
	for _, key := range []string{"queue", "queue-args", "exchange", "exchange-key", "publish-properties"} {
		if r.text(side+"-"+key) != nil || len(r.table(side+"-"+key)) > 0 {
			r.fault("Cannot specify '%s-%s' with the protocol amqp10", side, key)
		}
	}
	if r.value[side+"-delete-after"] == "queue-length" {
		r.fault("Cannot specify 'queue-length' with the protocol amqp10")
	}
	for _, f := range r.table(side + "-consumer-args") {
		if amqpclient.Filters[f.Key] == "" {
			r.fault("Cannot specify the consumer argument '%s' with the protocol amqp10", f.Key)
		}
	}
	address, _ := r.value[side+"-address"].(string)
	if address == "" {
		r.fault("Must specify '%s-address' with the protocol amqp10", side)
	}
	return address
}

// overlay reads dest-properties and dest-application-properties.
func (r *reader) overlay() amqp10.Overlay {
	o := amqp10.Overlay{Properties: map[int]amqp10.Encoded{}}
	if t := r.table("dest-application-properties"); len(t) > 0 {
		o.Application = amqp10.AppendTable(nil, amqp10.CodeString, t)
	}
	for p := range o.Application.Value().Pairs() {
		if p.Value.Code >= amqp10.CodeList || p.Value.Code == amqp10.CodeList0 {
			r.fault("%s in dest-application-properties should not be a list or a map", p.Key.Data)
		}
	}
	all, _ := r.value["dest-properties"].(map[string]any)
	given := map[string]any{} // without the ignoredKeys
	for _, k := range fieldKeys {
		if v, set := all[k.Name]; set {
			given[k.Name] = v
		}
	}
	fields := reader{value: given, faults: amqpclient.Faults("dest-properties", given, fieldKeys)}
	for i, k := range fieldKeys {
		if given[k.Name] != nil {
			o.Properties[i] = fields.field(k.Name)
		}
	}
	r.faults = append(r.faults, fields.faults...)
	return o
}

// ignoredKeys lists the keys for a destination of AMQP 1.0 that have no effect. RabbitMQ accepts them, so existing
// definitions may have them.
func (r *reader) ignoredKeys(dest *end) (ignored []string) {
	for _, key := range []string{"dest-properties", "dest-application-properties", "dest-message-annotations"} {
		object, _ := r.value[key].(map[string]any)
		for name := range object {
			unknown := key == "dest-properties" && !slices.ContainsFunc(fieldKeys, func(k amqpclient.Key) bool { return k.Name == name })
			if unknown || dest.address == "" {
				ignored = append(ignored, key+"."+name)
			}
		}
	}
	slices.Sort(ignored)
	return ignored
}

// field encodes the value of one of fieldKeys with the type that the standard gives it.
func (r *reader) field(key string) amqp10.Encoded {
	text, _ := r.value[key].(string)
	switch key {
	case "user_id":
		return amqp10.Append(nil, []byte(text))
	case "content_type", "content_encoding":
		return amqp10.Append(nil, amqp10.Symbol(text))
	case "absolute_expiry_time", "creation_time":
		return binary.BigEndian.AppendUint64([]byte{amqp10.CodeTimestamp}, uint64(r.number(key, 0, 1<<53)))
	case "group_sequence":
		return amqp10.AppendUint(nil, uint32(r.number(key, 0, math.MaxUint32)))
	}
	return amqp10.Append(nil, text)
}

// overlayEditor is editor for a destination of AMQP 1.0. What the shovel says of itself goes into annotations, so the
// bare message keeps its bytes.
func (r *run) overlayEditor() func(*amqpclient.Message) {
	const timestampKey = "x-opt-shovelled-timestamp"
	o, t := r.overlay, slices.Clone(r.annotations)
	if r.forwardHeaders {
		t = t.With("x-opt-shovelled-by", amqp.LongStr(r.b.ClusterName())).With("x-opt-shovel-name", amqp.LongStr(r.l.Name)).
			With("x-opt-shovel-type", amqp.LongStr(r.kind()))
	}
	if r.timestampHeader {
		t = t.With(timestampKey, amqp.Long(math.MaxInt64)) // reserves eight bytes
	}
	if len(t) > 0 {
		o.Annotations = amqp10.AppendTable(nil, amqp10.CodeSymbol, t)
	}
	timestamp := o.Annotations.Value().Get(timestampKey).Data // points into the overlay
	return func(m *amqpclient.Message) {
		if r.timestampHeader {
			binary.BigEndian.PutUint64(timestamp, uint64(time.Now().UnixMilli()))
		}
		m.Overlay = o
	}
}
