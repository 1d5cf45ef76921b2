package policy

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// Pattern is the compiled regular expression of a policy or a permission. It is unanchored and
// case-sensitive (amqp-behaviour §8, §9.1), and safe for concurrent use.
//
// RabbitMQ uses PCRE. Nearly all patterns found in policies mean the same to Go's parser and are
// matched in linear time. PCRE-only escapes are rewritten, and lookahead and lookbehind, as in
// "^(?!amq\.).*", are matched by backtracking. These PCRE features are rejected: back references,
// possessive quantifiers, atomic and conditional groups, verbs, and counts above 1000.
//
// As in PCRE, resources are bounded: MaxPattern limits the compiled size, and maxSteps the work of one
// match.
type Pattern struct {
	source  string
	size    int
	literal string         // every name that matches contains it
	linear  *linearMatcher // set if the pattern has no lookarounds
	around  *aroundMatcher // set if it has lookarounds
}

// PatternError describes an invalid regular expression with PCRE's message and the byte offset of the
// error.
type PatternError struct {
	Message string
	Offset  int
}

// Error returns the text for logs. Policy validation uses a different format.
func (e *PatternError) Error() string {
	return fmt.Sprintf("invalid regular expression at offset %d: %s", e.Offset, e.Message)
}

// CompilePattern compiles text. Its errors are all *PatternError.
func CompilePattern(text string) (*Pattern, error) { return compileWithin(text, MaxPattern) }

// compileWithin compiles text, unless it needs more than most instructions. most must not exceed
// MaxPattern.
func compileWithin(text string, most int) (*Pattern, error) {
	root, arounds, err := parsePattern(text, most)
	if err != nil {
		return nil, err
	}
	return newPattern(text, root, arounds)
}

// newPattern compiles the results of parsePattern.
func newPattern(text string, root *syntax.Regexp, arounds []around) (*Pattern, error) {
	if len(arounds) > 0 {
		return &Pattern{source: text, size: size(root), around: &aroundMatcher{root: root.Simplify(), arounds: arounds}}, nil
	}
	linear, err := newLinearMatcher(root)
	if err != nil {
		return nil, explain(text, err)
	}
	return &Pattern{source: text, size: size(root), literal: longestLiteral(root), linear: linear}, nil
}

// longestLiteral returns a text that is part of every match, or "". U+FFFD does not count, because it also matches
// invalid bytes.
func longestLiteral(re *syntax.Regexp) (text string) {
	if re.Op == syntax.OpLiteral && re.Flags&syntax.FoldCase == 0 && !strings.ContainsRune(string(re.Rune), utf8.RuneError) {
		return string(re.Rune)
	}
	if re.Op != syntax.OpConcat && re.Op != syntax.OpCapture {
		return ""
	}
	for _, part := range re.Sub {
		found := longestLiteral(part)
		if len(found) > len(text) {
			text = found
		}
	}
	return text
}

// CheckPattern returns the error that CompilePattern would return, without the cost of compiling.
func CheckPattern(text string) error {
	_, _, err := parsePattern(text, MaxPattern)
	return err
}

// parsePattern parses text and rejects it if it would compile to more than most instructions. Its
// errors are all *PatternError.
func parsePattern(text string, most int) (*syntax.Regexp, []around, error) {
	if len(text) > MaxPattern {
		return nil, nil, tooLarge(text)
	}
	translated, arounds, bad := translate(text)
	if bad != nil {
		return nil, nil, bad
	}
	root, err := syntax.Parse(translated, syntax.Perl)
	if err != nil {
		return nil, nil, explain(text, err)
	}
	if size(root) > most {
		return nil, nil, tooLarge(text)
	}
	return root, arounds, nil
}

func tooLarge(text string) error { return patternFault(pcreMessages[syntax.ErrLarge], len(text)) }

// TooLarge reports whether an error from CheckPattern means only that the pattern exceeds MaxPattern.
// Earlier releases accepted such patterns.
func TooLarge(err error) bool {
	bad, is := err.(*PatternError)
	return is && bad.Message == pcreMessages[syntax.ErrLarge]
}

// Size returns the approximate number of compiled instructions, at most MaxPattern.
func (p *Pattern) Size() int { return p.size }

// String returns the source text of the pattern.
func (p *Pattern) String() string { return p.source }

// maxSteps limits the work of matching one name to milliseconds, even for a malicious pattern. Names
// have at most 255 bytes, and ordinary patterns need a few hundred steps. All nodes of a cluster must
// count steps in the same way, so that they agree on what matches.
const maxSteps = 200_000

// MatchString reports whether the pattern is found anywhere in s. A pattern
// that needs more than maxSteps does not match, as in PCRE.
func (p *Pattern) MatchString(s string) bool {
	steps := maxSteps
	return p.match(s, &steps)
}

// Decide is like MatchString, for callers that negate the result. decided is false if the steps ran out.
func (p *Pattern) Decide(s string) (matches, decided bool) {
	steps := maxSteps
	matches = p.match(s, &steps)
	return matches, matches || steps > 0
}

// match is like MatchString with a caller-supplied budget, which it decrements. Nothing matches once
// the budget is used up.
func (p *Pattern) match(s string, steps *int) bool { return p.matchFilled(s, filling{}, steps) }

// matchFilled is match with the values of a Template.
func (p *Pattern) matchFilled(s string, values filling, steps *int) bool {
	if p.around != nil {
		return p.around.match(s, values, steps)
	}
	return strings.Contains(s, p.literal) && p.linear.match(s, values, steps)
}

// pcreMessages maps Go's error codes to PCRE's messages.
var pcreMessages = map[syntax.ErrorCode]string{
	syntax.ErrInvalidCharClass:      "invalid range in character class",
	syntax.ErrInvalidCharRange:      "range out of order in character class",
	syntax.ErrInvalidEscape:         "unrecognized character follows \\",
	syntax.ErrInvalidNamedCapture:   "syntax error in subpattern name (missing terminator)",
	syntax.ErrInvalidPerlOp:         "unrecognized character after (? or (?-",
	syntax.ErrInvalidRepeatOp:       "nothing to repeat",
	syntax.ErrInvalidRepeatSize:     "number too big in {} quantifier",
	syntax.ErrInvalidUTF8:           "invalid UTF-8 string",
	syntax.ErrMissingBracket:        "missing terminating ] for character class",
	syntax.ErrMissingParen:          "missing )",
	syntax.ErrMissingRepeatArgument: "nothing to repeat",
	syntax.ErrTrailingBackslash:     "\\ at end of pattern",
	syntax.ErrUnexpectedParen:       "unmatched parentheses",
	syntax.ErrNestingDepth:          "parentheses are too deeply nested",
	syntax.ErrLarge:                 "regular expression is too large",
}

// explain converts an error from Go's parser to PCRE's form. PCRE reports the offset of the last byte
// of the invalid construct.
func explain(text string, err error) *PatternError {
	var at *syntax.Error
	if !errors.As(err, &at) {
		return &PatternError{Message: err.Error(), Offset: len(text)}
	}
	message, known := pcreMessages[at.Code]
	if !known {
		message = at.Code.String()
	}
	switch {
	case at.Code == syntax.ErrInvalidRepeatSize && outOfOrder(at.Expr):
		message = "numbers out of order in {} quantifier"
	case at.Code == syntax.ErrInvalidCharRange && strings.HasPrefix(at.Expr, "[:"):
		message = "unknown POSIX class name"
		return &PatternError{Message: message, Offset: strings.Index(text, at.Expr) + 2}
	case at.Code == syntax.ErrInvalidCharRange && strings.HasPrefix(strings.ToLower(at.Expr), `\p`):
		message = `unknown property name after \P or \p`
	}
	offset := len(text)
	if i := strings.Index(text, at.Expr); i >= 0 && at.Expr != text {
		offset = i + len(at.Expr) - 1
	} else if at.Expr == text && at.Code != syntax.ErrMissingParen {
		offset = len(text) - 1
	}
	return &PatternError{Message: message, Offset: max(offset, 0)}
}

// outOfOrder reports whether a quantifier's minimum exceeds its maximum, as in "{5,2}".
func outOfOrder(quantifier string) bool {
	var low, high int
	n, _ := fmt.Sscanf(quantifier, "{%d,%d}", &low, &high)
	return n == 2 && low > high
}
