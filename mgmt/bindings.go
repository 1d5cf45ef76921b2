package mgmt

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/termhash"
)

// bindingShape is the JSON form of a binding (management-api §10).
var bindingShape = jsonshape.Of[*meta.Binding]{
	{"source", func(b *meta.Binding) value { return str(b.Source) }},
	{"vhost", func(b *meta.Binding) value { return str(b.Vhost) }},
	{"destination", func(b *meta.Binding) value { return str(b.Destination) }},
	{"destination_type", func(b *meta.Binding) value { return str(b.DestinationType) }},
	{"routing_key", func(b *meta.Binding) value {
		if b.Key == meta.NullKey {
			return null
		}
		return str(b.Key)
	}},
	{"arguments", func(b *meta.Binding) value { return jsonshape.Table(b.Arguments) }},
	{"properties_key", func(b *meta.Binding) value { return str(propertiesKey(b)) }},
}

// implicitBinding returns the binding from the default exchange to a queue. The API lists it, although
// it is not stored in the definitions.
func implicitBinding(vhost, queue string) *meta.Binding {
	return &meta.Binding{Vhost: vhost, Destination: queue, DestinationType: "queue", Key: queue}
}

// propertiesKey identifies a binding among those with the same source and destination (management-api
// §10). It is the encoded routing key, followed by a hash of the arguments if there are any.
func propertiesKey(b *meta.Binding) string {
	key := formEncode(b.Key)
	if b.Key == meta.NullKey {
		key = "null"
	}
	switch {
	case len(b.Arguments) > 0:
		return key + "~" + argumentsHash(b.Arguments)
	case key == "":
		return "~"
	}
	return key
}

// matchesSegment reports whether a path segment is the properties key of b. The routing key in the
// segment should be encoded once more than the path, but is also accepted if it is not (management-api
// §10).
func matchesSegment(b *meta.Binding, segment string) bool {
	key, hash, _ := strings.Cut(segment, "~")
	decoded, err := url.QueryUnescape(key)
	if err != nil || decoded != b.Key {
		return segment == propertiesKey(b)
	}
	if len(b.Arguments) == 0 {
		return hash == ""
	}
	return hash == argumentsHash(b.Arguments)
}

// argumentsHash returns the part of a properties_key that identifies the arguments.
func argumentsHash(args amqp.Table) string {
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, termhash.Arguments(args)))
}

// formEncode keeps letters, digits, ".", "-" and "_", writes a space as "+" and escapes every other
// byte as %XX.
func formEncode(s string) string { return percentEncode(s, "-_.", true) }

// pathEncode escapes a path segment, keeping only the unreserved characters of URLs.
func pathEncode(s string) string { return percentEncode(s, "-_.~", false) }

func percentEncode(s, kept string, blankIsPlus bool) string {
	const upper = "0123456789ABCDEF"
	var b strings.Builder
	for i := range len(s) {
		switch c := s[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', strings.IndexByte(kept, c) >= 0:
			b.WriteByte(c)
		case c == ' ' && blankIsPlus:
			b.WriteByte('+')
		default:
			b.WriteByte('%')
			b.WriteByte(upper[c>>4])
			b.WriteByte(upper[c&15])
		}
	}
	return b.String()
}

// bindings handles GET /api/bindings and /api/bindings/{vhost}. Implicit bindings come first.
func bindings(c *call) error {
	vhosts, err := c.visibleVhosts()
	if err != nil {
		return err
	}
	rows := []*meta.Binding{}
	for _, v := range vhosts {
		for q := range c.view().Queues(v.Name) {
			rows = append(rows, implicitBinding(v.Name, q.Name))
		}
		explicit := slices.Collect(c.view().Bindings(v.Name))
		slices.SortStableFunc(explicit, compareBindings)
		rows = append(rows, explicit...)
	}
	return items(c, bindingShape, rows)
}

// compareBindings orders bindings for listing. A queue and an exchange with the same name sort next to
// each other.
func compareBindings(a, b *meta.Binding) int {
	return cmp.Or(strings.Compare(a.Source, b.Source), strings.Compare(a.Destination, b.Destination), strings.Compare(a.Key, b.Key))
}

// queueBindings handles GET /api/queues/{vhost}/{name}/bindings. The implicit binding is listed even
// if the queue does not exist.
func queueBindings(c *call) error {
	vhost, queue := c.path("vhost"), c.path("name")
	if _, exists := c.view().Vhost(vhost); !exists {
		return items(c, bindingShape, []*meta.Binding{})
	}
	rows := []*meta.Binding{implicitBinding(vhost, queue)}
	return items(c, bindingShape, slices.AppendSeq(rows, c.view().BindingsTo(vhost, "queue", queue)))
}

// exchangeIsSource handles GET /api/exchanges/{vhost}/{name}/bindings/source.
func exchangeIsSource(c *call) error {
	return items(c, bindingShape, c.bindingsFrom(c.path("vhost"), c.exchange("name")))
}

// exchangeIsDestination handles GET /api/exchanges/{vhost}/{name}/bindings/destination.
func exchangeIsDestination(c *call) error {
	rows := []*meta.Binding{}
	return items(c, bindingShape, slices.AppendSeq(rows, c.view().BindingsTo(c.path("vhost"), "exchange", c.exchange("name"))))
}

// bindingsFrom lists the bindings whose source is an exchange, which may be the default exchange.
func (c *call) bindingsFrom(vhost, exchange string) []*meta.Binding {
	rows := []*meta.Binding{}
	if exchange != "" {
		rows = slices.AppendSeq(rows, c.view().BindingsFrom(vhost, exchange))
		slices.SortStableFunc(rows, compareBindings)
		return rows
	}
	for q := range c.view().Queues(vhost) {
		rows = append(rows, implicitBinding(vhost, q.Name))
	}
	return rows
}

// destinationTypes maps the {type} letter of a path to a destination type.
var destinationTypes = map[string]string{"q": "queue", "e": "exchange"}

// bindingEnds returns a binding with the source and destination named in the path.
func (c *call) bindingEnds() (b meta.Binding, err error) {
	kind, known := destinationTypes[c.path("type")]
	if !known {
		return b, badRequest("the destination type must be q (queue) or e (exchange), not %s", c.path("type"))
	}
	b = meta.Binding{Vhost: c.path("vhost"), Source: c.exchange("source"), Destination: c.path("destination"), DestinationType: kind}
	if kind == "exchange" {
		b.Destination = c.exchange("destination")
	}
	return b, nil
}

// bindingsOfPath lists the bindings between the source and destination named in the path.
func (c *call) bindingsOfPath() ([]*meta.Binding, error) {
	ends, err := c.bindingEnds()
	if err != nil {
		return nil, err
	}
	rows := []*meta.Binding{}
	if ends.Source == "" {
		if _, exists := c.view().Queue(ends.Vhost, ends.Destination); exists && ends.DestinationType == "queue" {
			rows = append(rows, implicitBinding(ends.Vhost, ends.Destination))
		}
		return rows, nil
	}
	for b := range c.view().BindingsTo(ends.Vhost, ends.DestinationType, ends.Destination) {
		if b.Source == ends.Source {
			rows = append(rows, b)
		}
	}
	return rows, nil
}

// bindingsBetween handles GET /api/bindings/{vhost}/e/{source}/{type}/{destination}.
func bindingsBetween(c *call) error {
	rows, err := c.bindingsOfPath()
	if err != nil {
		return err
	}
	return items(c, bindingShape, rows)
}

// bindingOfPath finds the one binding that the path names.
func (c *call) bindingOfPath() (*meta.Binding, error) {
	rows, err := c.bindingsOfPath()
	if err != nil {
		return nil, err
	}
	for _, b := range rows {
		if matchesSegment(b, c.path("properties")) {
			return b, nil
		}
	}
	return nil, notFound()
}

// binding handles GET of a single binding.
func binding(c *call) error {
	b, err := c.bindingOfPath()
	if err != nil {
		return err
	}
	return single(c, bindingShape, b)
}

// postBinding creates a binding. It always responds with 201 and the binding's location, relative to
// the request.
func postBinding(c *call) error {
	b, err := c.bindingEnds()
	if err != nil {
		return err
	}
	body, err := c.body()
	if err != nil {
		return err
	}
	if b.Key, err = body.routingKey(); err != nil {
		return err
	}
	if string(body["routing_key"]) == "null" {
		b.Key = meta.NullKey
	}
	if b.Arguments, err = body.table("arguments"); err != nil {
		return err
	}
	agent, err := c.agent()
	if err != nil {
		return err
	}
	if err := agent.Bind(b); err != nil {
		return err
	}
	h := c.w.Header()
	h.Set("Location", pathEncode(c.path("destination"))+"/"+pathEncode(propertiesKey(&b)))
	h.Set("Content-Length", "0")
	c.w.WriteHeader(http.StatusCreated)
	return nil
}

// deleteBinding handles DELETE of a single binding.
func deleteBinding(c *call) error {
	b, err := c.bindingOfPath()
	if err != nil {
		return err
	}
	agent, err := c.agent()
	if err != nil {
		return err
	}
	if err := agent.Unbind(*b); err != nil {
		return err
	}
	return c.noContent()
}
