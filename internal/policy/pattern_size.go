package policy

import "regexp/syntax"

// size estimates the number of instructions that re compiles to. It saturates at MaxPattern+1, so that
// nested repetitions do not overflow.
func size(re *syntax.Regexp) int {
	n := 1
	switch re.Op {
	case syntax.OpLiteral:
		n = len(re.Rune)
	case syntax.OpRepeat:
		times := re.Max // {2,5} is two required copies and three optional ones
		if times < 0 {
			times = re.Min + 1
		}
		n = size(re.Sub[0])*times + times - re.Min
	default:
		for _, sub := range re.Sub {
			if n += size(sub); n > MaxPattern {
				break
			}
		}
	}
	return min(n, MaxPattern+1)
}
