package meta

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/policy"
)

// ExportOptions configures Export.
type ExportOptions struct {
	// PerVhost exports only Vhost, in the format that has no users or permissions and omits the
	// virtual host name from queues, exchanges and bindings.
	PerVhost bool
	Vhost    string

	// Product and ProductVersion are written as product_name and product_version. If Product is "",
	// RabbitMQ's values are used.
	Product, ProductVersion string

	// RabbitMQVersion is written as rabbit_version and rabbitmq_version. If it is "", the constant of
	// that name is used.
	RabbitMQVersion string

	// DefaultQueueType is the node's setting. Unless it is classic, it is exported for the virtual hosts that have no default of
	// their own, because their applications declare queues without naming that type.
	DefaultQueueType string

	// Typed gives each queue its type, so that an import does not apply the importing node's default.
	Typed bool
	// Retired includes the retired queues, which are of use only together with their messages. They are
	// exported as durable, because an import skips other queues with reserved names.
	Retired bool
	// Former keeps the mark with each queue's former arguments, which only amqpd can read.
	Former bool
	// Records adds the section SectionRecords.
	Records bool
	// Pauses gives each shovel that an operator has paused the field _paused. RabbitMQ's import ignores that field,
	// and amqpd apply takes a name with an underscore for a remark.
	Pauses bool
}

// Export writes all definitions in RabbitMQ 3.10's format (management-api §13.1). It omits all amq.*
// exchanges, the default exchange's bindings, and exclusive queues with their bindings. Transient
// objects are included. Importing the output into an empty state reproduces the state, within the
// limits of JSON: integer arguments become 64 bits wide, and timestamps become integers.
//
// Export returns ErrNotFound if the requested
// virtual host does not exist, or the error from w.
func Export(v *View, w io.Writer, o ExportOptions) error {
	o.RabbitMQVersion = cmp.Or(o.RabbitMQVersion, RabbitMQVersion)
	if o.Product == "" {
		o.Product, o.ProductVersion = "RabbitMQ", o.RabbitMQVersion
	}
	x := newExporter(w)
	x.typed, x.retired, x.former, x.pauses = o.Typed, o.Retired, o.Former, o.Pauses
	if o.DefaultQueueType != policy.Classic.String() {
		x.defaultType = o.DefaultQueueType
	}
	if o.PerVhost {
		if _, ok := v.vhosts.get(o.Vhost); !ok {
			return noVhost(o.Vhost)
		}
		x.field("rabbit_version", o.RabbitMQVersion)
		x.vhost(v, o.Vhost)
	} else {
		x.everything(v, o)
	}
	if o.Records {
		section(x, SectionRecords, v.archivedRecords())
	}
	return x.end()
}

// exporter streams one JSON object, with one list item per line. Its memory use does not depend on the
// size of the state.
type exporter struct {
	out         *bufio.Writer
	json        *json.Encoder
	comma       bool   // the object already has a field
	typed       bool   // ExportOptions.Typed
	retired     bool   // ExportOptions.Retired
	former      bool   // ExportOptions.Former
	pauses      bool   // ExportOptions.Pauses
	defaultType string // ExportOptions.DefaultQueueType, or "" for classic
	err         error
}

func newExporter(w io.Writer) *exporter {
	x := &exporter{out: bufio.NewWriterSize(w, 64<<10)}
	x.json = json.NewEncoder(x.out)
	x.json.SetEscapeHTML(false)
	x.text("{")
	return x
}

func (x *exporter) end() error {
	x.text("}\n")
	if x.err == nil {
		x.err = x.out.Flush()
	}
	if x.err != nil {
		return fmt.Errorf("export definitions: %w", x.err)
	}
	return nil
}

func (x *exporter) text(s string) {
	if _, err := x.out.WriteString(s); err != nil && x.err == nil {
		x.err = err
	}
}

func (x *exporter) value(v any) {
	if err := x.json.Encode(v); err != nil && x.err == nil {
		x.err = err
	}
}

func (x *exporter) key(name string) {
	if x.comma {
		x.text(",")
	}
	x.comma = true
	x.text(`"` + name + `":`)
}

func (x *exporter) field(name, value string) {
	x.key(name)
	x.value(value)
}

// section writes a named list, stopping at the first error.
func section[T any](x *exporter, name string, items iter.Seq[T]) {
	if x.err != nil {
		return
	}
	x.key(name)
	x.text("[")
	n := 0
	for item := range items {
		if n > 0 {
			x.text(",")
		}
		if x.value(item); x.err != nil {
			x.err = fmt.Errorf("%s[%d]: %w", name, n, x.err)
			return
		}
		n++
	}
	x.text("]")
}

// everything writes the format for all virtual hosts.
func (x *exporter) everything(v *View, o ExportOptions) {
	x.field("rabbit_version", o.RabbitMQVersion)
	x.field("rabbitmq_version", o.RabbitMQVersion)
	x.field("product_name", o.Product)
	x.field("product_version", o.ProductVersion)
	section(x, sectionUsers, each(v.Users(), exportUser))
	section(x, sectionVhosts, each(v.Vhosts(), x.exportVhost))
	section(x, sectionPermissions, inAll(v, v.Permissions, exportPermission))
	section(x, sectionTopicPermissions, inAll(v, v.VhostTopicPermissions, exportTopicPermission))
	section(x, sectionParameters, inAll(v, v.RuntimeParameters, x.exportParameter(v)))
	section(x, sectionGlobalParameters, each(v.GlobalParameters(), exportGlobalParameter))
	x.objects(v, func(yield func(string) bool) {
		for vhost := range v.Vhosts() {
			if !yield(vhost.Name) {
				return
			}
		}
	}, true)
}

// vhost writes the format for a single virtual host.
func (x *exporter) vhost(v *View, vhost string) {
	section(x, sectionParameters, each(v.RuntimeParameters(vhost), x.exportParameter(v)))
	x.objects(v, func(yield func(string) bool) { yield(vhost) }, false)
}

// objects writes the final sections, which both formats share.
func (x *exporter) objects(v *View, vhosts iter.Seq[string], named bool) {
	section(x, sectionPolicies, flat(vhosts, func(vhost string) iter.Seq[any] {
		return func(yield func(any) bool) {
			for _, p := range v.Policies(vhost) {
				if !yield(exportPolicy(p)) {
					return
				}
			}
		}
	}))
	section(x, sectionQueues, flat(vhosts, func(vhost string) iter.Seq[any] {
		return each(v.Queues(vhost), func(q *Queue) any {
			included := !q.Exclusive
			if q.Retired() {
				included = x.retired
			}
			if !included {
				return nil
			}
			return x.exportQueue(v, q, named)
		})
	}))
	section(x, sectionExchanges, flat(vhosts, func(vhost string) iter.Seq[any] {
		return each(v.Exchanges(vhost), func(e *Exchange) any { return exportExchange(e, named) })
	}))
	section(x, sectionBindings, flat(vhosts, func(vhost string) iter.Seq[any] {
		return each(v.Bindings(vhost), func(b *Binding) any { return exportBinding(v, b, named) })
	}))
}

// each maps items through export and skips the nil results.
func each[T any](items iter.Seq[T], export func(T) any) iter.Seq[any] {
	return func(yield func(any) bool) {
		for item := range items {
			if lenientTable := export(item); lenientTable != nil && !yield(lenientTable) {
				return
			}
		}
	}
}

func flat(vhosts iter.Seq[string], items func(vhost string) iter.Seq[any]) iter.Seq[any] {
	return func(yield func(any) bool) {
		for vhost := range vhosts {
			for item := range items(vhost) {
				if !yield(item) {
					return
				}
			}
		}
	}
}

func inAll[T any](v *View, items func(vhost string) iter.Seq[T], export func(T) any) iter.Seq[any] {
	return func(yield func(any) bool) {
		for vhost := range v.Vhosts() {
			for item := range each(items(vhost.Name), export) {
				if !yield(item) {
					return
				}
			}
		}
	}
}

func exportUser(u *User) any {
	return struct {
		Name      string           `json:"name"`
		Hash      string           `json:"password_hash"`
		Algorithm string           `json:"hashing_algorithm"`
		Tags      []string         `json:"tags"`
		Limits    map[string]int64 `json:"limits"`
	}{u.Name, u.PasswordHash, u.HashingAlgorithm, append([]string{}, u.Tags...), limitsJSON(u.Limits)}
}

// exportVhost writes the fields that are set, and repeats them in metadata. RabbitMQ reads the default queue type and the
// protection only there. An import takes an empty description or list of tags as a change, so only a protected virtual host
// has those. Limits are exported as parameters.
func (x *exporter) exportVhost(v *Vhost) any {
	defaultType := cmp.Or(v.DefaultQueueType, x.defaultType)
	metadata := map[string]any{}
	if v.Description != "" || v.Protected {
		metadata["description"] = v.Description
	}
	if len(v.Tags) > 0 || v.Protected {
		metadata["tags"] = append([]string{}, v.Tags...)
	}
	if defaultType != "" {
		metadata["default_queue_type"] = defaultType
	}
	if v.Protected {
		metadata[protectedKey] = true
	}
	return struct {
		Name             string         `json:"name"`
		Description      string         `json:"description,omitempty"`
		Tags             []string       `json:"tags,omitempty"`
		DefaultQueueType string         `json:"default_queue_type,omitempty"`
		Tracing          bool           `json:"tracing,omitempty"`
		Metadata         map[string]any `json:"metadata"`
	}{v.Name, v.Description, v.Tags, defaultType, v.Tracing, metadata}
}

func exportPermission(p *Permission) any {
	return struct {
		User      string `json:"user"`
		Vhost     string `json:"vhost"`
		Configure string `json:"configure"`
		Write     string `json:"write"`
		Read      string `json:"read"`
	}{p.User, p.Vhost, p.Configure, p.Write, p.Read}
}

func exportTopicPermission(p *TopicPermission) any {
	return struct {
		User     string `json:"user"`
		Vhost    string `json:"vhost"`
		Exchange string `json:"exchange"`
		Write    string `json:"write"`
		Read     string `json:"read"`
	}{p.User, p.Vhost, p.Exchange, p.Write, p.Read}
}

func (x *exporter) exportParameter(v *View) func(*Parameter) any {
	return func(p *Parameter) any {
		return struct {
			Value     json.RawMessage `json:"value"`
			Vhost     string          `json:"vhost"`
			Component string          `json:"component"`
			Name      string          `json:"name"`
			Paused    bool            `json:"_paused,omitempty"`
		}{p.Value, p.Vhost, p.Component, p.Name, x.pauses && v.IsPausedShovel(p)}
	}
}

func exportGlobalParameter(p *GlobalParameter) any {
	return struct {
		Name  string          `json:"name"`
		Value json.RawMessage `json:"value"`
	}{p.Name, p.Value}
}

func exportPolicy(p Policy) any {
	return struct {
		Vhost      string          `json:"vhost"`
		Name       string          `json:"name"`
		Pattern    string          `json:"pattern"`
		ApplyTo    string          `json:"apply-to"`
		Definition json.RawMessage `json:"definition"`
		Priority   int             `json:"priority"`
	}{p.Vhost, p.Name, p.Pattern, p.ApplyTo, definitionJSON(p.Definition), p.Priority}
}

// vhostField returns an object's vhost field, or nil if the format omits it.
func vhostField(vhost string, named bool) *string {
	if named {
		return &vhost
	}
	return nil
}

func (x *exporter) exportQueue(v *View, q *Queue, named bool) any {
	// A queue that predates its virtual host's default type is marked as classic. Otherwise an import
	// would give it the default type.
	kind, defaultType := "", x.defaultType
	if vhost, exists := v.Vhost(q.Vhost); exists {
		defaultType = cmp.Or(vhost.DefaultQueueType, defaultType)
	}
	if x.typed || (defaultType != "" && defaultType != q.Kind) {
		if _, declared := q.Arguments.Get(queueTypeArgument); !declared {
			kind = policy.Classic.String()
		}
	}
	arguments := q.Arguments
	if !x.former {
		arguments = WithoutFormer(arguments)
	}
	return struct {
		Name       string       `json:"name"`
		Vhost      *string      `json:"vhost,omitempty"`
		Type       string       `json:"type,omitempty"`
		Durable    bool         `json:"durable"`
		AutoDelete bool         `json:"auto_delete"`
		Arguments  lenientTable `json:"arguments"`
	}{q.Name, vhostField(q.Vhost, named), kind, q.Durable || q.Retired(), q.AutoDelete, lenientTable(arguments)}
}

func exportExchange(e *Exchange, named bool) any {
	if isSystemName(e.Name) {
		return nil
	}
	return struct {
		Name       string       `json:"name"`
		Vhost      *string      `json:"vhost,omitempty"`
		Type       string       `json:"type"`
		Durable    bool         `json:"durable"`
		AutoDelete bool         `json:"auto_delete"`
		Internal   bool         `json:"internal"`
		Arguments  lenientTable `json:"arguments"`
	}{e.Name, vhostField(e.Vhost, named), e.Type, e.Durable, e.AutoDelete, e.Internal, lenientTable(e.Arguments)}
}

// lenientTable is a table whose marshalling never fails. An older version may have stored a table that
// is nested too deeply, and that must not prevent the export.
type lenientTable amqp.Table

// MarshalJSON implements json.Marshaler.
func (t lenientTable) MarshalJSON() ([]byte, error) { return amqp.Table(t).AppendJSON(nil), nil }

// isSystemName reports whether imports skip an exchange or queue with this name. Exports omit such
// exchanges, as RabbitMQ does.
func isSystemName(name string) bool { return name == "" || strings.HasPrefix(name, "amq.") }

func exportBinding(v *View, b *Binding, named bool) any {
	if b.DestinationType == destinationQueue {
		if q, ok := v.Queue(b.Vhost, b.Destination); ok && q.Exclusive {
			return nil
		}
	}
	key := &b.Key
	if b.Key == NullKey {
		key = nil
	}
	return struct {
		Source          string       `json:"source"`
		Vhost           *string      `json:"vhost,omitempty"`
		Destination     string       `json:"destination"`
		DestinationType string       `json:"destination_type"`
		RoutingKey      *string      `json:"routing_key"`
		Arguments       lenientTable `json:"arguments"`
	}{b.Source, vhostField(b.Vhost, named), b.Destination, b.DestinationType, key, lenientTable(b.Arguments)}
}

func limitsJSON(limits []Limit) map[string]int64 {
	m := make(map[string]int64, len(limits))
	for _, l := range limits {
		m[l.Name] = l.Value
	}
	return m
}

// definitionJSON encodes a policy definition so that it decodes with the same types: a whole float64
// keeps its ".0".
func definitionJSON(d policy.Definition) json.RawMessage {
	if d == nil {
		d = policy.Definition{}
	}
	return mustJSON(keepFloats(map[string]any(d)))
}

// keepFloats returns a copy of value in which every float64 marshals as a float.
func keepFloats(value any) any {
	switch v := value.(type) {
	case float64:
		text := strconv.FormatFloat(v, 'g', -1, 64)
		if !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		return json.RawMessage(text)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = keepFloats(v[i])
		}
		return list
	case map[string]any:
		object := make(map[string]any, len(v))
		for key := range v {
			object[key] = keepFloats(v[key])
		}
		return object
	}
	return value
}
