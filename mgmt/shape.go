package mgmt

import (
	"slices"
	"strings"
)

// Of is the JSON shape of a resource of type T: its keys, and how to compute each value. T is a
// pointer or a small struct.
type shape[T any] []field[T]

type field[T any] struct {
	key string
	get func(T) value
}

// Bind returns t as a JSON object of this shape.
func (s shape[T]) in(t T) value { return of(bound[T]{s, t}) }

// Member returns the value of one key for t.
func (s shape[T]) member(t T, key string) value {
	for _, f := range s {
		if f.key == key {
			return f.get(t)
		}
	}
	return missing
}

// Without returns a copy of the shape without the given key.
func (s shape[T]) without(key string) shape[T] {
	return slices.DeleteFunc(slices.Clone(s), func(f field[T]) bool { return f.key == key })
}

// bound is one resource together with its shape.
type bound[T any] struct {
	shape shape[T]
	of    T
}

func (o bound[T]) write(e *encoder, cols columns) {
	e.begin('{')
	for _, f := range o.shape {
		if sub, want := cols.descend(f.key); want {
			e.member(f.key, f.get(o.of), sub)
		}
	}
	e.end('}')
}

func (o bound[T]) member(key string) value { return o.shape.member(o.of, key) }

// Columns is the parsed columns parameter: a tree of requested keys. nil requests everything.
type columns map[string]columns

// ParseColumns parses a list such as "name,message_stats.publish_details.rate".
func parseColumns(text string) columns {
	if text == "" {
		return nil
	}
	all := columns{}
	for path := range strings.SplitSeq(text, ",") {
		all.add(strings.Split(path, "."))
	}
	return all
}

// add requests the value at path. If both a value and a part of it are requested, the whole value
// wins.
func (c columns) add(path []string) {
	sub, known := c[path[0]]
	switch {
	case len(path) == 1:
		c[path[0]] = nil
	case known && sub == nil:
	default:
		if sub == nil {
			sub = columns{}
			c[path[0]] = sub
		}
		sub.add(path[1:])
	}
}

// Descend reports whether key is requested, and returns the columns requested below it.
func (c columns) descend(key string) (sub columns, want bool) {
	if c == nil {
		return nil, true
	}
	sub, want = c[key]
	return sub, want
}
