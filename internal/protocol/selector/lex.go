package selector

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

type tokenKind uint8

const (
	tokenEnd    tokenKind = iota
	tokenSymbol           // an operator, or a keyword in upper case
	tokenName
	tokenQuotedName
	tokenLiteral
)

type token struct {
	kind  tokenKind
	text  string
	value value // of a literal
}

var keywords = []string{"AND", "OR", "NOT", "LIKE", "ESCAPE", "IN", "IS", "NULL", "BETWEEN", "TRUE", "FALSE"}

// symbols has each operator before its prefixes.
var symbols = []string{"<>", "!=", "<=", ">=", "=", "<", ">", "+", "-", "*", "/", "%", "(", ")", ","}

var numberSyntax = regexp.MustCompile(`^(0[xX][[:xdigit:]]+[lL]?|(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?[lLfFdD]?)`)

// lex splits a JMS selector or an SQL filter into tokens.
func lex(s string, jms bool) (tokens []token, err error) {
	for s = strings.TrimSpace(s); s != ""; {
		t, rest, ok := nextToken(s, jms)
		if !ok {
			return nil, fmt.Errorf("syntax error at %.20q", s)
		}
		tokens, s = append(tokens, t), strings.TrimSpace(rest)
	}
	return tokens, nil
}

func nextToken(s string, jms bool) (t token, rest string, ok bool) {
	switch {
	case s[0] == '\'' || s[0] == '"' && !jms:
		t.text, rest, ok = unquote(s[1:], s[:1])
		return token{tokenLiteral, t.text, text([]byte(t.text))}, rest, ok
	case s[0] == '"' || s[0] == '[' && !jms:
		t.text, rest, ok = unquote(s[1:], strings.Replace(s[:1], "[", "]", 1))
		if !jms {
			t.text = strings.ReplaceAll(t.text, "[[", "[")
		}
		return token{kind: tokenQuotedName, text: t.text}, rest, ok
	case s[0] == '.' || s[0] >= '0' && s[0] <= '9':
		digits := numberSyntax.FindString(s)
		v, ok := number(digits, jms)
		return token{tokenLiteral, digits, v}, s[len(digits):], ok
	}
	for _, symbol := range symbols {
		if rest, ok = strings.CutPrefix(s, symbol); ok {
			return token{kind: tokenSymbol, text: strings.Replace(symbol, "!=", "<>", 1)}, rest, true
		}
	}
	rest = strings.TrimLeftFunc(s, inName)
	word := s[:len(s)-len(rest)]
	if upper := strings.ToUpper(word); slices.Contains(keywords, upper) && (jms || upper != "BETWEEN") {
		return token{kind: tokenSymbol, text: upper}, rest, jms || word == upper
	}
	return token{kind: tokenName, text: word}, rest, word != ""
}

func inName(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' || r == '$' || r == '.'
}

// unquote reads up to the closing quote. A doubled one stands for itself.
func unquote(s, quote string) (content, rest string, ok bool) {
	var b strings.Builder
	for {
		content, s, ok = strings.Cut(s, quote)
		b.WriteString(content)
		if !strings.HasPrefix(s, quote) {
			return b.String(), s, ok
		}
		b.WriteString(quote)
		s = s[1:]
	}
}

// number converts a numeric literal. JMS has Java's, and in an SQL filter 0x begins a binary.
func number(s string, jms bool) (value, bool) {
	s = strings.ToLower(s)
	base, isHex := 10, strings.HasPrefix(s, "0x")
	switch {
	case isHex && !jms:
		b, err := hex.DecodeString(s[2:])
		return text(b), err == nil
	case !isHex && strings.ContainsAny(s, ".efd"):
		size := 64
		if strings.HasSuffix(s, "f") {
			size = 32
		}
		f, err := strconv.ParseFloat(strings.TrimRight(s, "fd"), size)
		return float(f), err == nil
	case jms:
		base = 0
	}
	n, err := strconv.ParseUint(strings.TrimSuffix(s, "l"), base, 64)
	return unsigned(n), err == nil
}
