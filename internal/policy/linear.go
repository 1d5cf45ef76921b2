package policy

import (
	"regexp/syntax"
	"unicode/utf8"
)

// linearMatcher matches a pattern without lookarounds in linear time by simulating its NFA. It works
// like package regexp, but counts its steps.
type linearMatcher struct {
	program  *syntax.Prog
	anchored bool // the pattern can match only at the start
}

func newLinearMatcher(root *syntax.Regexp) (*linearMatcher, error) {
	program, err := syntax.Compile(root.Simplify())
	if err != nil {
		return nil, err
	}
	return &linearMatcher{program, program.StartCond()&syntax.EmptyBeginText != 0}, nil
}

// match reports whether the pattern matches anywhere in s. It decrements *steps as it works, and
// returns false if they run out.
func (m *linearMatcher) match(s string, steps *int) bool {
	seen := make([]int, len(m.program.Inst)) // last position, from 1, at which each instruction ran
	var now, next []uint32                   // instructions to run at this position and the next
	before := rune(-1)
	for position, end := 1, false; !end; position++ {
		char, width := utf8.DecodeRuneInString(s)
		if end = width == 0; end {
			char = -1
		}
		if position == 1 || !m.anchored {
			now = append(now, uint32(m.program.Start))
		}
		for len(now) > 0 {
			if *steps--; *steps <= 0 {
				return false
			}
			at := now[len(now)-1]
			now = now[:len(now)-1]
			if seen[at] == position {
				continue
			}
			seen[at] = position
			switch in := &m.program.Inst[at]; in.Op {
			case syntax.InstMatch:
				return true
			case syntax.InstAlt, syntax.InstAltMatch:
				now = append(now, in.Out, in.Arg)
			case syntax.InstCapture, syntax.InstNop:
				now = append(now, in.Out)
			case syntax.InstEmptyWidth:
				if syntax.EmptyOp(in.Arg)&^syntax.EmptyOpContext(before, char) == 0 {
					now = append(now, in.Out)
				}
			case syntax.InstFail:
			default: // consumes a character
				if !end && in.MatchRune(char) {
					next = append(next, in.Out)
				}
			}
		}
		if len(next) == 0 && m.anchored {
			return false
		}
		now, next = next, now
		s, before = s[width:], char
	}
	return false
}
