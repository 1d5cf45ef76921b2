package exchange

import "amqpd/amqp"

// headerWalk is scratch space for one match. fields holds the message's headers that some condition
// refers to.
//
// position maps a name's ID to an index in fields. It is never cleared: an element is valid only if
// the field that it points to has that name.
type headerWalk struct {
	fields   []headerField
	position []uint32
	values   []byte // the comparable forms of the fields' values
}

type headerField struct {
	name       *headerName
	start, end int // its value in headerWalk.values
}

func (h *headers) match(m *Message, _ [][]byte, res *Result) {
	if res.headers == nil {
		res.headers = &headerWalk{}
	}
	walk := res.headers
	h.read(m.Headers, walk)
	for _, p := range h.always {
		res.add(p.spec.dest)
	}
	for _, f := range walk.fields {
		walk.follow(f.name.present, res)
		if list := f.name.values[string(walk.values[f.start:f.end])]; list != nil {
			walk.follow(*list, res)
		}
	}
	clear(walk.fields) // do not keep removed bindings alive
}

// read fills walk with the headers that conditions refer to. If a name occurs twice, the first value
// is used.
func (h *headers) read(raw []byte, walk *headerWalk) {
	walk.fields, walk.values = walk.fields[:0], walk.values[:0]
	if missing := int(h.ids) - len(walk.position); missing > 0 {
		walk.position = append(walk.position, make([]uint32, missing)...)
	}
	for key, v := range amqp.Fields(raw) {
		name := h.names[string(key)]
		if name == nil || walk.field(name) != nil {
			continue
		}
		f := headerField{name: name, start: len(walk.values)}
		walk.values = name.appendValue(walk.values, v)
		f.end = len(walk.values)
		walk.position[name.id] = uint32(len(walk.fields))
		walk.fields = append(walk.fields, f)
	}
}

// appendValue appends the comparable form of v. It skips a table or array if no condition on this
// header compares with one: the form is expensive to build and could not match.
func (n *headerName) appendValue(dst []byte, v amqp.RawValue) []byte {
	nested := v.Kind == amqp.KindTable || v.Kind == amqp.KindArray
	if nested && len(v.Data) > 0 && n.nested == 0 {
		return dst
	}
	return appendComparable(dst, v)
}

// field returns the message's header with that name, or nil.
func (w *headerWalk) field(name *headerName) *headerField {
	at := w.position[name.id]
	if int(at) < len(w.fields) && w.fields[at].name == name {
		return &w.fields[at]
	}
	return nil
}

// follow adds the destinations of the matching bindings in list to res.
func (w *headerWalk) follow(list postings, res *Result) {
	for _, p := range list {
		if p.spec.any || w.matchesAll(p.spec.conditions) {
			res.add(p.spec.dest)
		}
	}
}

func (w *headerWalk) matchesAll(conditions []condition) bool {
	for i := range conditions {
		c := &conditions[i]
		f := w.field(c.name)
		if f == nil || c.value != "" && c.value != string(w.values[f.start:f.end]) {
			return false
		}
	}
	return true
}
