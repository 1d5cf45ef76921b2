package mqtt

import (
	"bytes"
	"slices"
	"strings"
)

// shape is what filters have in common that have the same wildcards at the same levels. Only one filter of a shape
// can match a topic, so a delivery costs a lookup for each shape. A client has few, however many filters it has.
type shape struct {
	levels  string // '+', '#' or literalLevel for each level
	filters int
}

const literalLevel = '.'

// countShape adds n to the number of filters that have the shape of this one. REQUIRES conn.mu.
func (all *subscriptions) countShape(filter string, n int) {
	levels := make([]byte, 0, 16)
	for level := range strings.SplitSeq(filter, "/") {
		if hasWildcard(level) {
			levels = append(levels, level[0])
		} else {
			levels = append(levels, literalLevel)
		}
	}
	switch i := slices.IndexFunc(all.shapes, func(s shape) bool { return s.levels == string(levels) }); {
	case i < 0:
		all.shapes = append(all.shapes, shape{string(levels), n})
	case all.shapes[i].filters+n == 0:
		all.shapes = slices.Delete(all.shapes, i, i+1)
	default:
		all.shapes[i].filters += n
	}
}

// appendFilter appends the filter of this shape that has the topic's levels. It need not match the topic.
func (s shape) appendFilter(b, topic []byte) []byte {
	for i := range len(s.levels) {
		if i > 0 {
			b = append(b, '/')
		}
		var level []byte
		level, topic, _ = bytes.Cut(topic, []byte("/"))
		if s.levels[i] == literalLevel {
			b = append(b, level...)
		} else {
			b = append(b, s.levels[i])
		}
	}
	return b
}

// matching appends the subscriptions that match a topic and are not shared. REQUIRES conn.mu.
func (all *subscriptions) matching(found []*subscription, topic []byte) []*subscription {
	if s := all.byName[string(topic)]; s != nil && s.queue == "" {
		found = append(found, s)
	}
	filter := make([]byte, 0, maxKey)
	for _, shape := range all.shapes {
		filter = shape.appendFilter(filter[:0], topic)
		if s := all.byName[string(filter)]; s != nil && s.queue == "" && matches(s.filter, topic) {
			found = append(found, s)
		}
	}
	return found
}
