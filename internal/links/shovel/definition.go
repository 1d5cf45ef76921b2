package shovel

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/amqpclient"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/policy"
)

// Kind names shovels as a component of parameters and as a kind of link.
const Kind = "shovel"

const (
	defaultPrefetch = 1000
	defaultDelay    = 5 // seconds
	protocol10      = "amqp10"
)

// The values of definition.deleteAfter that are not a number of messages.
const (
	never       = -1
	queueLength = -2
)

// keys lists the keys of a shovel, in the order in which RabbitMQ checks them.
var keys = append(keysOf(`src-protocol:amqp091|amqp10|local dest-protocol:amqp091|amqp10|local|http src-uri:uri dest-uri:destination
	src-exchange:name src-exchange-key:name src-queue:name src-address:text
	dest-exchange:name dest-exchange-key:name dest-queue:name dest-address:text
	src-queue-args:object src-consumer-args:object dest-queue-args:object
	src-prefetch-count:number prefetch-count:number reconnect-delay:number ack-mode:no-ack|on-publish|on-confirm
	src-delete-after:after delete-after:after src-predeclared:switch dest-predeclared:switch
	dest-add-forward-headers:switch add-forward-headers:switch dest-add-timestamp-header:switch add-timestamp-header:switch
	dest-publish-properties:object publish-properties:object
	dest-properties:object dest-application-properties:object dest-message-annotations:object
	src-consumer-name:name src-delete-after-duration:number
	internal:switch internal_owner:object`), httpKeys...)

// propertyKeys lists the keys of dest-publish-properties.
var propertyKeys = keysOf(`content_type:name content_encoding:name delivery_mode:number priority:number correlation_id:name
	reply_to:name expiration:name message_id:name timestamp:number type:name user_id:name app_id:name cluster_id:name`)

// oldKeys has the keys by their former names. The current name wins if a shovel has both.
var oldKeys = map[string]string{
	"prefetch-count": "src-prefetch-count", "delete-after": "src-delete-after",
	"add-forward-headers": "dest-add-forward-headers", "add-timestamp-header": "dest-add-timestamp-header",
	"publish-properties": "dest-publish-properties",
}

func keysOf(table string) (list []amqpclient.Key) {
	for row := range strings.FieldsSeq(table) {
		name, takes, _ := strings.Cut(row, ":")
		list = append(list, amqpclient.Key{Name: name, Takes: takes})
	}
	return list
}

// definition is a parsed shovel.
type definition struct {
	src, dest   end
	http        *endpoint // nil unless the destination is an HTTP endpoint; dest then has no URIs
	ackMode     amqpclient.AckMode
	prefetch    uint16
	delay       time.Duration // before a reconnect; 0 means that there is none
	deleteAfter int64         // a number of messages, never or queueLength
	lifetime    time.Duration // of a run, after which the shovel deletes itself; 0 means no limit
	consumer    string        // the consumer tag or the name of the link at the source, or ""

	consumerArgs                    amqp.Table
	properties                      map[string]any // by the names of propertyKeys
	forwardHeaders, timestampHeader bool

	// These are for a destination of AMQP 1.0.
	overlay     amqp10.Overlay
	annotations amqp.Table
	ignored     []string // see ignoredKeys
}

// end is the source or the destination of a shovel.
type end struct {
	side, protocol       string // "src" or "dest"
	uris                 []amqpclient.URI
	queue, exchange, key *string // nil if not set; "" is the default exchange and a valid key
	address              string  // "" unless the protocol is AMQP 1.0
	queueArgs            amqp.Table
	predeclared          bool
	declarations         []amqp.Method // of a static shovel
}

// Validate checks the value of a shovel's parameter. The error is a *policy.InvalidError.
func Validate(name string, value map[string]any) error {
	d, err := parse(name, value, false)
	if err != nil {
		return err
	}
	// A stored shovel runs in spite of these faults, because the arguments of a queue that exists are not used.
	faults := slices.Concat(
		argumentFaults("src-queue-args", d.src.queueArgs, policy.CheckArguments),
		argumentFaults("src-consumer-args", d.consumerArgs, policy.CheckConsumerArguments),
		argumentFaults("dest-queue-args", d.dest.queueArgs, policy.CheckArguments))
	if len(faults) > 0 {
		return &policy.InvalidError{Faults: faults}
	}
	return nil
}

// argumentFaults reports arguments that no type of queue takes. Only the broker at that end knows the queue's type.
func argumentFaults(key string, args amqp.Table, check func(policy.Kind, amqp.Table) *policy.ArgumentError) []string {
	var bad *policy.ArgumentError
	if _, err := policy.KindOf(args); !errors.As(err, &bad) {
		args = args.Without("x-queue-type")
		if bad = check(policy.Classic, args); bad == nil || check(policy.Quorum, args) == nil || check(policy.Stream, args) == nil {
			return nil
		}
	}
	return []string{fmt.Sprintf("invalid arg '%s' in %s: %s", bad.Arg, key, cmp.Or(bad.Tail, bad.Text("the queue"), "the value is not allowed"))}
}

// Protected reports whether the value of a shovel's parameter has the key internal, which guards it against deletion.
func Protected(value []byte) bool {
	object, _ := decodeObject(value)
	return object["internal"] == true
}

// parse reads a shovel. predeclared is the default for src-predeclared and dest-predeclared.
func parse(name string, value map[string]any, predeclared bool) (*definition, error) {
	r := reader{value: maps.Clone(value), faults: amqpclient.Faults(name, value, keys, "src-uri", "dest-uri")}
	for old, current := range oldKeys {
		if _, given := value[current]; !given && value[old] != nil {
			r.value[current] = value[old]
		}
	}
	d := &definition{
		src: r.end("src", predeclared), dest: r.end("dest", predeclared),
		prefetch:       uint16(r.number("src-prefetch-count", defaultPrefetch, math.MaxUint16)),
		delay:          time.Duration(r.number("reconnect-delay", defaultDelay, math.MaxInt32) * float64(time.Second)),
		consumerArgs:   r.table("src-consumer-args"),
		forwardHeaders: r.value["dest-add-forward-headers"] == true, timestampHeader: r.value["dest-add-timestamp-header"] == true,
		deleteAfter: never,
	}
	if d.http = r.endpoint(); d.http != nil {
		r.checkHTTPSource(d)
	}
	d.consumer, _ = r.value["src-consumer-name"].(string)
	d.lifetime = time.Duration(r.number("src-delete-after-duration", 0, math.MaxInt32) * float64(time.Second))
	mode, _ := r.value["ack-mode"].(string)
	d.ackMode = amqpclient.AckModes[mode]
	if n, is := amqpclient.Number(r.value["src-delete-after"]); is {
		d.deleteAfter = int64(min(n, 1<<62))
		if d.ackMode == amqpclient.NoAck {
			r.fault("Cannot specify 'no-ack' and numerical 'delete-after'")
		}
	} else if r.value["src-delete-after"] == "queue-length" {
		d.deleteAfter = queueLength
		if d.ackMode == amqpclient.NoAck { // without acknowledgements the source would also give up the later messages
			d.ackMode = amqpclient.OnPublish
		}
	}
	if d.deleteAfter == never && d.lifetime == 0 && d.feedsItself() {
		r.fault("The source and the destination are the same queue, so the messages would circle without end")
	}
	if d.dest.address != "" {
		d.overlay, d.annotations = r.overlay(), r.table("dest-message-annotations")
	}
	d.ignored = r.ignoredKeys(&d.dest)
	d.properties, _ = r.value["dest-publish-properties"].(map[string]any)
	properties := reader{value: d.properties, faults: amqpclient.Faults("dest-publish-properties", d.properties, propertyKeys)}
	properties.number("delivery_mode", 0, 2)
	properties.number("priority", 0, math.MaxUint8)
	properties.number("timestamp", 0, 1<<53)
	if faults := append(r.faults, properties.faults...); len(faults) > 0 {
		return nil, &policy.InvalidError{Faults: faults}
	}
	return d, nil
}

// feedsItself reports whether the shovel publishes to the very queue that it consumes, whichever of its URIs it connects to.
func (d *definition) feedsItself() bool {
	target := d.dest.queue
	if d.dest.exchange != nil && *d.dest.exchange == "" {
		target = d.dest.key
	}
	sameQueue := d.src.queue != nil && target != nil && *d.src.queue == *target
	sameAddress := d.src.address != "" && d.src.address == d.dest.address
	if (!sameQueue && !sameAddress) || len(d.src.uris) == 0 || len(d.dest.uris) == 0 {
		return false
	}
	return !slices.ContainsFunc(slices.Concat(d.src.uris, d.dest.uris), func(u amqpclient.URI) bool { return !u.SamePlace(d.src.uris[0]) })
}

// reader reads the keys of a value. It skips those of a wrong type, which amqpclient.Faults has reported.
type reader struct {
	value  map[string]any
	faults []string
}

func (r *reader) fault(format string, args ...any) {
	r.faults = append(r.faults, fmt.Sprintf(format, args...))
}

func (r *reader) text(key string) *string {
	if text, is := r.value[key].(string); is {
		return &text
	}
	return nil
}

func (r *reader) number(key string, otherwise, most float64) float64 {
	n, is := amqpclient.Number(r.value[key])
	if !is {
		return otherwise
	}
	if n < 0 || n > most {
		r.fault("%s should be from 0 to %.0f, actually was %v", key, most, r.value[key])
	}
	return n
}

func (r *reader) table(key string) (t amqp.Table) {
	object, is := r.value[key].(map[string]any)
	if !is {
		return nil
	}
	text, err := json.Marshal(object)
	if err == nil {
		t, err = amqp.TableFromJSON(text)
	}
	if err != nil {
		r.fault("%s is not a valid table: %v", key, err)
	}
	return t
}

func (r *reader) end(side string, predeclared bool) end {
	e := end{
		side: side, protocol: "amqp091", predeclared: predeclared, queueArgs: r.table(side + "-queue-args"),
		queue: r.text(side + "-queue"), exchange: r.text(side + "-exchange"), key: r.text(side + "-exchange-key"),
	}
	if side == "src" && e.exchange != nil && e.key == nil {
		e.key = new(string)
	}
	e.uris, _ = amqpclient.ParseURIs(r.value[side+"-uri"])
	if protocol := r.text(side + "-protocol"); protocol != nil {
		e.protocol = *protocol
	}
	if is, given := r.value[side+"-predeclared"].(bool); given {
		e.predeclared = is
	}
	switch {
	case e.protocol == protocol10:
		e.address = r.address(side)
	case e.queue != nil && e.exchange != nil:
		r.fault("Cannot specify '%s-exchange' and '%[1]s-queue'", side)
	case side == "src" && r.value["src-queue"] == nil && r.value["src-exchange"] == nil:
		r.fault("Must specify 'src-exchange' or 'src-queue'")
	}
	return e
}

// describe calls f with the keys that name the end, without a side, and their values.
func (e *end) describe(f func(key, value string)) {
	if e.address != "" {
		f("address", e.address)
	}
	for i, value := range []*string{e.exchange, e.key, e.queue} {
		if value != nil {
			f([]string{"exchange", "exchange-key", "queue"}[i], *value)
		}
	}
}

// brokerEnds returns the ends that are at a broker.
func (d *definition) brokerEnds() []*end {
	if d.http != nil {
		return []*end{&d.src}
	}
	return []*end{&d.src, &d.dest}
}

// details returns the part of a shovel's status that does not change, by the names of the HTTP API.
func (d *definition) details() map[string]string {
	details := map[string]string{}
	if d.http != nil {
		details["dest_uri"], details["dest_protocol"] = d.http.shown, ProtocolHTTP
	}
	for _, e := range d.brokerEnds() {
		details[e.side+"_uri"], details[e.side+"_protocol"] = e.uris[0].String(), e.protocol
		e.describe(func(key, value string) { details[e.side+"_"+strings.ReplaceAll(key, "-", "_")] = value })
	}
	return details
}

// decodeObject decodes a JSON object, and keeps integers exact. The error quotes none of the text.
func decodeObject(text []byte) (object map[string]any, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&object) != nil || object == nil || d.More() {
		return nil, errors.New("is not a JSON object")
	}
	return object, nil
}

// inWords returns a validation error on one line.
func inWords(err error) string {
	if invalid := new(policy.InvalidError); errors.As(err, &invalid) {
		return strings.Join(invalid.Faults, "; ")
	}
	return err.Error()
}
