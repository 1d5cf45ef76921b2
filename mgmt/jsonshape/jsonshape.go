package jsonshape

import (
	"slices"
	"strings"
)

// Of is the JSON shape of a resource of type T: its keys, and how to compute each value. T is a
// pointer or a small struct.
type Of[T any] []Field[T]

// Field is one key of a shape. It is an alias of an unnamed struct, so that go vet
// accepts tables of fields without field names.
type Field[T any] = struct {
	Key string // has no character that JSON would escape
	Get func(T) Value
}

// Bind returns t as a JSON object of this shape.
func (s Of[T]) Bind(t T) Value { return Wrap(bound[T]{s, t}) }

// Row is like Bind, but returns the object as a Composite.
func (s Of[T]) Row(t T) Composite { return bound[T]{s, t} }

// List returns an array with an object of this shape for each item.
func (s Of[T]) List(items []T) Value { return Wrap(boundList[T]{s, items}) }

// Member returns the value of one key for t.
func (s Of[T]) Member(t T, key string) Value {
	for _, f := range s {
		if f.Key == key {
			return f.Get(t)
		}
	}
	return Missing
}

// Without returns a copy of the shape without the given key.
func (s Of[T]) Without(key string) Of[T] {
	return slices.DeleteFunc(slices.Clone(s), func(f Field[T]) bool { return f.Key == key })
}

// bound is one resource together with its shape.
type bound[T any] struct {
	shape Of[T]
	of    T
}

func (o bound[T]) Write(e *Encoder, cols Columns) {
	e.Begin('{')
	for _, f := range o.shape {
		sub, want := cols.Descend(f.Key)
		if !want {
			continue
		}
		v := f.Get(o.of)
		if v.kind != kindMissing {
			e.plainKey(f.Key)
			e.Value(v, sub)
			e.comma = true
		}
	}
	e.End('}')
}

func (o bound[T]) Member(key string) Value { return o.shape.Member(o.of, key) }

// boundList is many resources together with their shape.
type boundList[T any] struct {
	shape Of[T]
	items []T
}

func (l boundList[T]) Write(e *Encoder, cols Columns) {
	e.Begin('[')
	for _, item := range l.items {
		e.Separate()
		bound[T]{l.shape, item}.Write(e, cols)
		e.flushIfFull()
	}
	e.End(']')
}

func (boundList[T]) Member(string) Value { return Missing }

// Columns is the parsed columns parameter: a tree of requested keys. nil requests everything.
type Columns map[string]Columns

// ParseColumns parses a list such as "name,message_stats.publish_details.rate".
func ParseColumns(text string) Columns {
	if text == "" {
		return nil
	}
	all := Columns{}
	for path := range strings.SplitSeq(text, ",") {
		all.add(strings.Split(path, "."))
	}
	return all
}

// add requests the value at path. If both a value and a part of it are requested, the whole value
// wins.
func (c Columns) add(path []string) {
	sub, known := c[path[0]]
	switch {
	case len(path) == 1:
		c[path[0]] = nil
	case known && sub == nil:
	default:
		if sub == nil {
			sub = Columns{}
			c[path[0]] = sub
		}
		sub.add(path[1:])
	}
}

// Descend reports whether key is requested, and returns the columns requested below it.
func (c Columns) Descend(key string) (sub Columns, want bool) {
	if c == nil {
		return nil, true
	}
	sub, want = c[key]
	return sub, want
}
