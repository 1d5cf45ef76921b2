package jsonpatch

import (
	"bytes"
	"strconv"
)

// Objects with more members, and values nested deeper, are replaced instead of compared.
const (
	maxPatchMembers = 256
	maxPatchDepth   = 32
)

// identities lists the keys that identify an array element after other elements were inserted before
// it. A wrong match only makes the patch longer.
var identities = [][]byte{
	[]byte(`"name"`), []byte(`"vhost"`), []byte(`"timestamp"`), []byte(`"user"`), []byte(`"source"`), []byte(`"destination"`),
	[]byte(`"properties_key"`), []byte(`"consumer_tag"`), []byte(`"channel_details"`), []byte(`"id"`), []byte(`"component"`),
}

// patcher builds one patch. Both inputs must be valid JSON.
type patcher struct {
	out  []byte
	max  int // size in bytes above which the patch is not worth sending
	path []byte
	any  bool // out contains an operation
}

// Make returns the patch that turns old into new, and false if the patch is longer than new. Both must
// be valid JSON.
func Make(old, new []byte) ([]byte, bool) {
	p := &patcher{out: make([]byte, 0, 512), max: len(new)}
	p.out = append(p.out, '[')
	p.compare(old, new, 0)
	p.out = append(p.out, ']')
	return p.out, len(p.out) <= p.max
}

// compare writes the operations that turn old into new, both located at p.path.
func (p *patcher) compare(old, new []byte, depth int) {
	if bytes.Equal(old, new) || len(p.out) > p.max {
		return
	}
	switch {
	case depth < maxPatchDepth && old[0] == '{' && new[0] == '{':
		p.objects(old, new, depth)
	case depth < maxPatchDepth && old[0] == '[' && new[0] == '[':
		p.lists(old, new, depth)
	default:
		p.operation("replace", new)
	}
}

// operation writes one operation on p.path. A nil value is omitted.
func (p *patcher) operation(op string, value []byte) {
	if p.any {
		p.out = append(p.out, ',')
	}
	p.any = true
	p.out = append(append(append(p.out, `{"op":"`...), op...), `","path":"`...)
	p.out = append(append(p.out, p.path...), '"')
	if value != nil {
		p.out = append(append(p.out, `,"value":`...), value...)
	}
	p.out = append(p.out, '}')
}

// below runs f with a JSON key appended to the path.
func (p *patcher) below(key []byte, f func()) {
	n := len(p.path)
	p.path = append(p.path, '/')
	for _, c := range key {
		switch c {
		case '~':
			p.path = append(p.path, "~0"...)
		case '/':
			p.path = append(p.path, "~1"...)
		default:
			p.path = append(p.path, c)
		}
	}
	f()
	p.path = p.path[:n]
}

// at runs f with an index appended to the path.
func (p *patcher) at(i int, f func()) {
	n := len(p.path)
	p.path = strconv.AppendInt(append(p.path, '/'), int64(i), 10)
	f()
	p.path = p.path[:n]
}

// pair is an object member, or an array element, which has no key. Both fields are raw JSON, so keys
// include their quotation marks.
type pair struct{ key, value []byte }

// objects compares two objects. An object with duplicate or escaped keys, which the API's own keys
// never are, is replaced as a whole.
func (p *patcher) objects(old, new []byte, depth int) {
	was, is := parts(old), parts(new)
	if !plainKeys(was) || !plainKeys(is) {
		p.operation("replace", new)
		return
	}
	for i, m := range was {
		if findKey(is, m.key, i) < 0 {
			p.below(unquote(m.key), func() { p.operation("remove", nil) })
		}
	}
	for i, m := range is {
		j := findKey(was, m.key, i)
		p.below(unquote(m.key), func() {
			if j < 0 {
				p.operation("add", m.value)
			} else {
				p.compare(was[j].value, m.value, depth+1)
			}
		})
	}
}

// unquote strips the quotation marks from a key.
func unquote(key []byte) []byte { return key[1 : len(key)-1] }

// findKey returns the index of key, or -1. It first tries guess, the key's index in the other object.
func findKey(members []pair, key []byte, guess int) int {
	if guess < len(members) && bytes.Equal(members[guess].key, key) {
		return guess
	}
	for i := range members {
		if bytes.Equal(members[i].key, key) {
			return i
		}
	}
	return -1
}

// plainKeys reports whether the keys are unique, free of escapes and at most maxPatchMembers.
func plainKeys(members []pair) bool {
	if len(members) > maxPatchMembers {
		return false
	}
	for i := range members {
		key := members[i].key
		if bytes.IndexByte(key, '\\') >= 0 {
			return false
		}
		for j := range i {
			if bytes.Equal(members[j].key, key) {
				return false
			}
		}
	}
	return true
}

// lists compares two arrays. Matched elements keep their order and are compared. The others are
// removed back to front, or added front to back.
func (p *patcher) lists(old, new []byte, depth int) {
	was, is := parts(old), parts(new)
	stays := matchItems(was, is)
	for i := len(was) - 1; i >= 0; i-- {
		if stays[i] < 0 {
			p.at(i, func() { p.operation("remove", nil) })
		}
	}
	next := 0
	for j := range is {
		for next < len(was) && stays[next] < 0 {
			next++
		}
		p.at(j, func() {
			if next < len(was) && stays[next] == j {
				p.compare(was[next].value, is[j].value, depth+1)
				next++
			} else {
				p.operation("add", is[j].value)
			}
		})
	}
}

// matchItems returns, for each element of was, its index in is, or -1. The indexes increase.
func matchItems(was, is []pair) []int {
	stays := make([]int, len(was))
	place := make(map[string]int, len(is))
	for j := range is {
		place[identity(is[j].value, j)] = j
	}
	last := -1
	for i := range was {
		stays[i] = -1
		if j, known := place[identity(was[i].value, i)]; known && j > last {
			stays[i], last = j, j
		}
	}
	return stays
}

// identity returns the string by which an element is matched: the identifying members of an object,
// the text of a scalar, or else the element's index.
func identity(item []byte, at int) string {
	switch item[0] {
	case '{':
		var id []byte
		for _, m := range parts(item) {
			for _, key := range identities {
				if bytes.Equal(m.key, key) {
					id = append(append(append(id, m.key...), m.value...), ',')
				}
			}
		}
		if id != nil {
			return string(id)
		}
		return strconv.Itoa(at)
	case '[':
		return strconv.Itoa(at)
	}
	return string(item)
}

// parts splits an object or array into its members or elements.
func parts(text []byte) (list []pair) {
	isObject := text[0] == '{'
	for i := skipSpace(text, 1); text[i] != '}' && text[i] != ']'; {
		var m pair
		if isObject {
			end := skipString(text, i)
			m.key = text[i:end]
			i = skipSpace(text, skipSpace(text, end)+1)
		}
		end := skipValue(text, i)
		m.value = text[i:end]
		list = append(list, m)
		if i = skipSpace(text, end); text[i] == ',' {
			i = skipSpace(text, i+1)
		}
	}
	return list
}

// skipSpace returns the index of the first non-space byte at or after i.
func skipSpace(text []byte, i int) int {
	for text[i] == ' ' || text[i] == '\n' || text[i] == '\t' || text[i] == '\r' {
		i++
	}
	return i
}

// skipString returns the index after the string that starts at i.
func skipString(text []byte, i int) int {
	for i++; text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i + 1
}

// skipValue returns the index after the value that starts at i.
func skipValue(text []byte, i int) int {
	depth := 0
	for i < len(text) {
		switch text[i] {
		case '"':
			i = skipString(text, i)
			if depth == 0 {
				return i
			}
			continue
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth < 0 {
				return i
			}
			if depth == 0 {
				return i + 1
			}
		case ',', ' ', '\n', '\t', '\r':
			if depth == 0 {
				return i
			}
		}
		i++
	}
	return i
}
