package policy

import (
	"errors"
	"strconv"
	"strings"
	"testing"
)

// TestPatternSize checks patterns at and just over the compiled size limit.
func TestPatternSize(t *testing.T) {
	names := make([]string, 300)
	for i := range names {
		names[i] = "orders.eu.west." + strconv.Itoa(1000+i)
	}
	tests := []struct {
		name, pattern string
		fits          bool
	}{
		{"text at the limit", strings.Repeat("a", MaxPattern), true},
		{"text past it", strings.Repeat("a", MaxPattern+1), false},
		{"names", "^(" + strings.Join(names, "|") + ")$", true},
		{"repeated", "^(?:(?:ab){100}){10}", true},
		{"repeated too often", "^" + strings.Repeat("(?:ab){1000}", 5), false},
		{"perhaps repeated", "(a?){500}", true},
		{"many times perhaps", "^aa" + strings.Repeat("(a?){500}", 400) + "b", false},
		{"at least", strings.Repeat("a{500,}", 17), false},
		{"looking around", "(?!x)" + strings.Repeat("a{1000}", 9), false},
		{"without case", "(?i)" + strings.Repeat("a{1000}", 9), false},
	}
	for _, test := range tests {
		p, err := CompilePattern(test.pattern)
		if (err == nil) != test.fits || TooLarge(err) == test.fits {
			t.Errorf("%s: %v", test.name, err)
		}
		if checked := CheckPattern(test.pattern); (checked == nil) != test.fits {
			t.Errorf("%s: CheckPattern says %v", test.name, checked)
		}
		if err == nil && (p.Size() > MaxPattern || p.Size() == 0) {
			t.Errorf("%s: size %d", test.name, p.Size())
		}
	}
	var bad *PatternError
	if _, err := CompilePattern(strings.Repeat("a{1000}", 9)); !errors.As(err, &bad) || bad.Message != "regular expression is too large" {
		t.Errorf("%v, want PCRE's words", err)
	}
}
