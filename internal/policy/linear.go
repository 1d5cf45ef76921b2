package policy

import (
	"regexp/syntax"
	"slices"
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

// leap is a thread that has passed the value of a variable at once, and waits for the other threads to get there.
type leap struct {
	left int // bytes of the name after the value
	to   uint32
}

// match reports whether the pattern matches anywhere in s. It decrements *steps as it works, and
// returns false if they run out. The capacities below let an ordinary pattern run without allocating. They are small because
// permissions are checked on the stack of each connection.
func (m *linearMatcher) match(s string, values filling, steps *int) bool {
	words := len(m.program.Inst)/64 + 1
	seen := slices.Grow(make([]uint64, 0, 4), words)[:words] // a bit for each instruction that has run at this position
	now, next := make([]uint32, 0, 8), make([]uint32, 0, 8)  // instructions to run at this position and the next
	leaps := make([]leap, 0, 2)
	before := rune(-1)
	for position, end := 1, false; !end; position++ {
		char, width := utf8.DecodeRuneInString(s)
		if end = width == 0; end {
			char = -1
		}
		if position == 1 || !m.anchored {
			now = append(now, uint32(m.program.Start))
		}
		clear(seen)
		now, leaps = land(now, leaps, len(s))
		for len(now) > 0 {
			if *steps--; *steps <= 0 {
				return false
			}
			at := now[len(now)-1]
			now = now[:len(now)-1]
			if seen[at/64]&(1<<(at%64)) != 0 {
				continue
			}
			seen[at/64] |= 1 << (at % 64)
			switch in := &m.program.Inst[at]; in.Op {
			case syntax.InstMatch:
				return true
			case syntax.InstAlt, syntax.InstAltMatch:
				now = append(now, in.Out, in.Arg)
			case syntax.InstCapture: // Arg is twice the group's number, plus one at the end of the group
				if group := int(in.Arg / 2); in.Arg%2 == 1 || !values.isVariable(group) {
					now = append(now, in.Out)
				} else if rest, found := values.cut(group, s, steps); found {
					leaps = append(leaps, leap{len(rest), in.Out})
				}
			case syntax.InstNop:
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
		if len(next) == 0 && len(leaps) == 0 && m.anchored {
			return false
		}
		now, next = next, now
		s, before = s[width:], char
	}
	return false
}

// land moves the leaps that end with left bytes to go into the running threads.
func land(running []uint32, leaps []leap, left int) ([]uint32, []leap) {
	waiting := leaps[:0]
	for _, l := range leaps {
		if l.left == left {
			running = append(running, l.to)
		} else {
			waiting = append(waiting, l)
		}
	}
	return running, waiting
}
