package policy

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"strings"
)

// Pattern is a compiled regular expression of a policy or a permission. It is
// not anchored and case-sensitive (amqp-behaviour §8, §9.1). It may be used
// by many goroutines at once.
//
// RabbitMQ takes PCRE. Nearly all of it that is found in policies means the
// same to Go's parser of regular expressions, and is matched in linear time. The
// rest is handled here: escapes that only PCRE knows are rewritten, and
// lookahead and lookbehind, as in "^(?!amq\.).*", are matched by backtracking.
// Refused, though PCRE takes them: back references, possessive quantifiers, atomic
// and conditional groups, verbs, and counts above 1000.
//
// MaxPattern bounds the compiled size of a pattern, and maxSteps a match, as PCRE does.
type Pattern struct {
	source string
	size   int
	linear *linearMatcher // nil when the pattern looks around
	around *aroundMatcher // nil otherwise
}

// PatternError says why a text is no regular expression, in PCRE's words and
// with the offset in bytes at which it was noticed.
type PatternError struct {
	Message string
	Offset  int
}

// Error renders the error for logs; policy validation has its own form.
func (e *PatternError) Error() string {
	return fmt.Sprintf("invalid regular expression at offset %d: %s", e.Offset, e.Message)
}

// CompilePattern compiles text. Its errors are all *PatternError.
func CompilePattern(text string) (*Pattern, error) { return compileWithin(text, MaxPattern) }

// compileWithin refuses what compiles to more than so many instructions, MaxPattern at most.
func compileWithin(text string, most int) (*Pattern, error) {
	root, arounds, err := parsePattern(text, most)
	if err != nil {
		return nil, err
	}
	if len(arounds) > 0 {
		return &Pattern{source: text, size: size(root), around: &aroundMatcher{root: root.Simplify(), arounds: arounds}}, nil
	}
	linear, err := newLinearMatcher(root)
	if err != nil {
		return nil, explain(text, err)
	}
	return &Pattern{source: text, size: size(root), linear: linear}, nil
}

// CheckPattern says what CompilePattern would, for less.
func CheckPattern(text string) error {
	_, _, err := parsePattern(text, MaxPattern)
	return err
}

// parsePattern reads text, and refuses what would compile to too much before anything
// is compiled. Its errors are all *PatternError.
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

// TooLarge tells whether an error of CheckPattern says no more than that the pattern
// is past MaxPattern. Earlier releases took such patterns.
func TooLarge(err error) bool {
	bad, is := err.(*PatternError)
	return is && bad.Message == pcreMessages[syntax.ErrLarge]
}

// Size is about how many instructions it compiled to, MaxPattern at most.
func (p *Pattern) Size() int { return p.size }

// String is the text that was compiled.
func (p *Pattern) String() string { return p.source }

// maxSteps bounds what it may take to match a name, so that this takes milliseconds
// even for patterns made to be slow. Names are at most 255 bytes: others need some
// hundred steps. Nodes of a cluster must agree on what matches, so they must count alike.
const maxSteps = 200_000

// MatchString reports whether the pattern is found anywhere in s. A pattern
// that needs more than maxSteps does not match, as in PCRE.
func (p *Pattern) MatchString(s string) bool {
	steps := maxSteps
	return p.match(s, &steps)
}

// match is MatchString with what is left of the steps, which it counts down. Nothing
// matches when they are used up.
func (p *Pattern) match(s string, steps *int) bool {
	if p.around != nil {
		return p.around.match(s, steps)
	}
	return p.linear.match(s, steps)
}

// pcreMessages gives Go's error codes the words of PCRE.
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

// explain turns an error of Go's parser into PCRE's words. PCRE reports the
// offset of the last byte of what it could not take.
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

// outOfOrder reports whether a quantifier such as "{5,2}" counts downwards.
func outOfOrder(quantifier string) bool {
	var low, high int
	n, _ := fmt.Sscanf(quantifier, "{%d,%d}", &low, &high)
	return n == 2 && low > high
}
