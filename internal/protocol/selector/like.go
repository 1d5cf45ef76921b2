package selector

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// pattern is the right side of LIKE without escapes: its wildcards are two bytes that UTF-8 does not use. Every part
// between two anyText is matched at its first occurrence, so nothing backtracks.
type pattern string

const (
	anyText     = "\xff" // %
	anyRune     = "\xfe" // _
	maxWildPart = 64     // characters: the bits of the state in searchWild
)

// like returns the node for LIKE. escape is one character, or unknown.
func like(operand *node, source string, escape value) (*node, error) {
	if escape.kind != kindUnknown && utf8.RuneCountInString(escape.data) != 1 {
		return nil, errors.New("the escape of LIKE must be one character")
	}
	var p strings.Builder
	escaped := false
	for _, r := range source {
		switch {
		case !escaped && string(r) == escape.data:
			escaped = true
		case !escaped && r == '%':
			p.WriteString(anyText)
		case !escaped && r == '_':
			p.WriteString(anyRune)
		default:
			p.WriteRune(r)
			escaped = false
		}
	}
	if escaped {
		return nil, errors.New("the pattern of LIKE ends with its escape")
	}
	parts := strings.Split(p.String(), anyText)
	for i := 1; i < len(parts)-1; i++ {
		if strings.Contains(parts[i], anyRune) && utf8.RuneCountInString(parts[i]) > maxWildPart {
			return nil, fmt.Errorf("the pattern of LIKE has _ among over %d characters between two %%", maxWildPart)
		}
	}
	return matching(operand, pattern(p.String())), nil
}

func matching(operand *node, p pattern) *node {
	return &node{op: opLike, operands: []*node{operand}, pattern: p}
}

// exactly returns the pattern without wildcards for s.
func exactly(s string) pattern { return pattern(strings.ToValidUTF8(s, string(utf8.RuneError))) }

func (p pattern) matches(s string) bool {
	first, rest, open := strings.Cut(string(p), anyText)
	s, ok := cutPrefix(s, first)
	if !ok || !open {
		return ok && s == ""
	}
	last := strings.LastIndex(rest, anyText) + 1
	s, ok = cutSuffix(s, rest[last:])
	for rest = rest[:last]; ok && rest != ""; {
		var part string
		part, rest, _ = strings.Cut(rest, anyText)
		s, ok = search(s, part)
	}
	return ok
}

func cutPrefix(s, part string) (rest string, found bool) {
	for i := range len(part) {
		switch {
		case s != "" && part[i] == anyRune[0]:
			_, size := utf8.DecodeRuneInString(s)
			s = s[size:]
		case s != "" && part[i] == s[0]:
			s = s[1:]
		default:
			return "", false
		}
	}
	return s, true
}

func cutSuffix(s, part string) (rest string, found bool) {
	for i := len(part) - 1; i >= 0; i-- {
		switch {
		case s != "" && part[i] == anyRune[0]:
			_, size := utf8.DecodeLastRuneInString(s)
			s = s[:len(s)-size]
		case s != "" && part[i] == s[len(s)-1]:
			s = s[:len(s)-1]
		default:
			return "", false
		}
	}
	return s, true
}

// search returns what follows the first occurrence of part in s.
func search(s, part string) (rest string, found bool) {
	if !strings.Contains(part, anyRune) {
		_, rest, found = strings.Cut(s, part)
		return rest, found
	}
	for plain := range strings.SplitSeq(part, anyRune) { // a match is near each of these, which are much faster to find
		at := strings.Index(s, plain)
		if at < 0 {
			return "", false
		}
		s = s[max(at-maxWildPart*utf8.UTFMax, 0):]
	}
	return searchWild(s, part)
}

// searchWild is search by the shift-and algorithm. Bit i of a mask says that a character may stand at position i. The
// masks are indexed by seven bits of the character at a time, so that they fit on the stack.
func searchWild(s, part string) (rest string, found bool) {
	var low, middle, high [128]uint64
	var wild, last uint64
	for i, r := range part {
		last = max(last<<1, 1)
		if part[i] == anyRune[0] {
			wild |= last
			continue
		}
		low[r&127] |= last
		middle[r>>7&127] |= last
		high[r>>14&127] |= last
	}
	state := uint64(0)
	for i, r := range s {
		if state&last != 0 {
			return s[i:], true
		}
		state = (state<<1 | 1) & (wild | low[r&127]&middle[r>>7&127]&high[r>>14&127])
	}
	return "", state&last != 0
}
