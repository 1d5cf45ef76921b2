package selector

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// pattern is the right side of LIKE, split at each %. Every part between two of them is matched at its first
// occurrence, so nothing backtracks.
type pattern struct{ parts []part }

type part struct {
	runes []rune // anyRune stands for _
	plain string // the same, if there is no _

	// For a part with _ between two %, bit i of wild|at[r] says that r may stand at position i.
	wild uint64
	at   map[rune]uint64
}

const (
	anyRune     = -1
	maxWildPart = 64 // characters: the bits of part.wild
)

// like returns the node for LIKE. escape is one character, or unknown.
func like(operand *node, source string, escape value) (*node, error) {
	if escape.kind != kindUnknown && utf8.RuneCountInString(escape.data) != 1 {
		return nil, errors.New("the escape of LIKE must be one character")
	}
	parts, escaped := []part{{}}, false
	for _, r := range source {
		switch last := &parts[len(parts)-1]; {
		case !escaped && string(r) == escape.data:
			escaped = true
		case !escaped && r == '%':
			parts = append(parts, part{})
		case !escaped && r == '_':
			last.runes = append(last.runes, anyRune)
		default:
			last.runes, escaped = append(last.runes, r), false
		}
	}
	if escaped {
		return nil, errors.New("the pattern of LIKE ends with its escape")
	}
	for i := 1; i < len(parts)-1; i++ {
		if !parts[i].prepareSearch() {
			return nil, fmt.Errorf("the pattern of LIKE has _ among over %d characters between two %%", maxWildPart)
		}
	}
	return likeParts(operand, parts...), nil
}

func likeParts(operand *node, parts ...part) *node {
	return &node{op: opLike, operands: []*node{operand}, pattern: &pattern{parts}}
}

func (p *part) prepareSearch() bool {
	if !slices.Contains(p.runes, anyRune) {
		p.plain = string(p.runes)
		return true
	}
	p.at = map[rune]uint64{}
	for i, r := range p.runes {
		p.at[r] |= 1 << i
	}
	p.wild = p.at[anyRune]
	return len(p.runes) <= maxWildPart
}

func (p *pattern) matches(s string) bool {
	for _, want := range p.parts[0].runes {
		r, size := utf8.DecodeRuneInString(s)
		if size == 0 || r != want && want != anyRune {
			return false
		}
		s = s[size:]
	}
	last := len(p.parts) - 1
	if last == 0 {
		return len(s) == 0
	}
	for _, want := range slices.Backward(p.parts[last].runes) {
		r, size := utf8.DecodeLastRuneInString(s)
		if size == 0 || r != want && want != anyRune {
			return false
		}
		s = s[:len(s)-size]
	}
	found := true
	for i := 1; found && i < last; i++ {
		s, found = p.parts[i].search(s)
	}
	return found
}

// search returns what follows the first occurrence of p in s. With _ it uses the shift-and algorithm.
func (p *part) search(s string) (rest string, found bool) {
	if p.at == nil {
		_, rest, found = strings.Cut(s, p.plain)
		return rest, found
	}
	for state := uint64(0); len(s) > 0 && !found; {
		r, size := utf8.DecodeRuneInString(s)
		s, state = s[size:], (state<<1|1)&(p.wild|p.at[r])
		found = state>>(len(p.runes)-1) != 0
	}
	return s, found
}
