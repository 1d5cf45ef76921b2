package exchange

import (
	"strings"

	"amqpd/amqp"
)

const (
	argMatch   = "x-match"
	skipPrefix = "x-"
)

// headerMode is the parsed form of x-match.
type headerMode struct {
	any   bool // one condition is enough
	withX bool // arguments that begin with "x-" are conditions too
}

// headerModes lists the valid values of x-match. The default is "all".
var headerModes = map[string]headerMode{
	"all":        {},
	"any":        {any: true},
	"all-with-x": {withX: true},
	"any-with-x": {any: true, withX: true},
}

func checkMatchArgument(_ Exchange, b Binding) string {
	v, ok := b.Arguments.Get(argMatch)
	if !ok {
		return ""
	}
	name, ok := v.Str()
	if !ok {
		return "Invalid x-match field type " + v.TypeName() + " (value " + v.Term() + "); expected longstr"
	}
	if _, ok := headerModes[name]; !ok {
		return "Invalid x-match field value " + v.Term() + "; expected all, any, all-with-x, or any-with-x"
	}
	return ""
}

// headers routes by the message's headers (amqp-behaviour §3.5). Each argument of a binding is a
// condition: a header must be present, or have a certain value. The matcher is an inverted index
// from conditions to bindings, so the cost of routing depends on the number of hits and not on the
// number of bindings:
//
//	"format" ── present ── posting, posting
//	         ├─ "pdf"   ── posting
//	         └─ "zip"   ── posting, posting, posting
//
// An "any" binding is posted under each of its conditions, and every hit is a match. An "all"
// binding is posted only under the condition that is rarest when it is added; on a hit, its other
// conditions are checked.
type headers struct {
	names  map[string]*headerName
	ids    uint32   // number of name IDs allocated so far
	free   []uint32 // name IDs available for reuse
	always postings // "all" bindings without conditions, which match every message
	specs  map[*bound]*headerSpec
}

// headerName is a header that at least one condition refers to.
type headerName struct {
	name    string
	id      uint32
	refs    int // number of conditions on this header
	nested  int // number of those that compare with a table or array
	present postings
	values  map[string]*postings // by comparable form
}

// headerSpec is a binding with its arguments parsed.
type headerSpec struct {
	dest       *destination
	any        bool
	conditions []condition
	at         int // index in always, if it is listed there
}

// condition requires a header to be present and, unless value is empty, to have that value.
type condition struct {
	name  *headerName
	value string // comparable form of the value; "" tests only for presence
	at    int    // index in its posting list, or -1 if it is not posted
}

// posting is an entry of the index. It refers to one condition of a binding.
type posting struct {
	spec      *headerSpec
	condition int // index in spec.conditions; -1 for a posting in always
}

// postings is an unordered list. Removal takes constant time, because each condition records its
// index.
type postings []posting

func (p *postings) push(item posting) {
	item.setPosition(len(*p))
	*p = append(*p, item)
}

func (p *postings) removeAt(at int) {
	list := *p
	last := len(list) - 1
	list[at] = list[last]
	list[at].setPosition(at)
	list[last] = posting{}
	*p = list[:last]
}

func (p posting) setPosition(at int) {
	if p.condition < 0 {
		p.spec.at = at
	} else {
		p.spec.conditions[p.condition].at = at
	}
}

func newHeaders(Exchange, env) matcher {
	return &headers{names: map[string]*headerName{}, specs: map[*bound]*headerSpec{}}
}

func (h *headers) add(b *bound) {
	spec := h.compile(b)
	h.specs[b] = spec
	switch {
	case len(spec.conditions) == 0 && spec.any: // matches nothing
	case len(spec.conditions) == 0:
		h.always.push(posting{spec, -1})
	case spec.any:
		for i := range spec.conditions {
			spec.conditions[i].list().push(posting{spec, i})
		}
	default:
		rarest := 0
		for i := range spec.conditions {
			if spec.conditions[i].frequency() < spec.conditions[rarest].frequency() {
				rarest = i
			}
		}
		spec.conditions[rarest].list().push(posting{spec, rarest})
	}
}

func (h *headers) remove(b *bound) {
	spec := h.specs[b]
	delete(h.specs, b)
	if len(spec.conditions) == 0 && !spec.any {
		h.always.removeAt(spec.at)
	}
	for i := range spec.conditions {
		c := &spec.conditions[i]
		if c.at >= 0 {
			c.unpost()
		}
		h.release(c.name, c.nested())
	}
}

// compile parses a binding's arguments, which checkMatchArgument has accepted.
func (h *headers) compile(b *bound) *headerSpec {
	spec := &headerSpec{dest: b.dest}
	if b.args == nil {
		return spec
	}
	match, _ := b.args.table.Get(argMatch)
	name, _ := match.Str()
	mode := headerModes[name]
	spec.any = mode.any
	for _, f := range b.args.table {
		if f.Key == argMatch || !mode.withX && strings.HasPrefix(f.Key, skipPrefix) {
			continue
		}
		c := condition{name: h.nameOf(f.Key), at: -1}
		if f.Value.Kind() != amqp.KindVoid {
			c.value = comparableForm(f.Value)
		}
		c.name.refs++
		c.name.nested += c.nested()
		spec.conditions = append(spec.conditions, c)
	}
	return spec
}

// nameOf returns the headerName for name, creating it if necessary.
func (h *headers) nameOf(name string) *headerName {
	if n := h.names[name]; n != nil {
		return n
	}
	n := &headerName{name: name, values: map[string]*postings{}}
	if last := len(h.free) - 1; last >= 0 {
		n.id, h.free = h.free[last], h.free[:last]
	} else {
		n.id = h.ids
		h.ids++
	}
	h.names[name] = n
	return n
}

// release drops one condition's reference to a header, and removes the header after the last.
func (h *headers) release(n *headerName, nested int) {
	n.nested -= nested
	if n.refs--; n.refs == 0 {
		delete(h.names, n.name)
		h.free = append(h.free, n.id)
	}
}

// nested returns 1 if the condition compares with a table or array, and 0 otherwise.
func (c *condition) nested() int {
	if c.value != "" && (c.value[0] == amqp.KindTable || c.value[0] == amqp.KindArray) {
		return 1
	}
	return 0
}

// frequency returns the number of bindings posted under the condition.
func (c *condition) frequency() int {
	if c.value == "" {
		return len(c.name.present)
	}
	if list := c.name.values[c.value]; list != nil {
		return len(*list)
	}
	return 0
}

// list returns the condition's posting list, creating it if necessary.
func (c *condition) list() *postings {
	if c.value == "" {
		return &c.name.present
	}
	list := c.name.values[c.value]
	if list == nil {
		list = &postings{}
		c.name.values[c.value] = list
	}
	return list
}

// unpost removes the condition from its posting list.
func (c *condition) unpost() {
	list := c.list()
	list.removeAt(c.at)
	if len(*list) == 0 && c.value != "" {
		delete(c.name.values, c.value)
	}
}
