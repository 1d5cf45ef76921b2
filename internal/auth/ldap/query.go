package ldap

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	goldap "github.com/go-ldap/ldap/v3"

	"amqpd/internal/policy"
	"amqpd/internal/rabbitmq"
)

// Query is a condition on a user and what the user asks for.
type Query func(*evaluation) (bool, error)

// TagQuery gives a tag to the users for whom its query holds.
type TagQuery struct {
	tag   string
	query Query
}

// evaluation is what a query sees.
type evaluation struct {
	variables
	groupBase string
	search    func(Search) ([]Entry, error)
}

// errNoCase is the result of a "for" of which no case applies.
var errNoCase = errors.New("no case applies")

// undecided reports whether a query's error means that it is neither true nor false. That refuses, also
// below a "not": a group of banned users that is misspelled or hidden must not let everybody in.
func undecided(err error) bool {
	return errors.Is(err, errNoCase) || errors.Is(err, ErrNoBase) || errors.Is(err, errTooComplex)
}

// holds runs a query. A failed search is an error and never false, which a "not" would turn into access.
func (q Query) holds(e *evaluation) (bool, error) {
	yes, err := q(e)
	if undecided(err) {
		return false, nil
	}
	return yes && err == nil, err
}

// ParseQuery reads a query in Erlang's syntax, such as {in_group, "cn=${vhost},dc=example"}.
func ParseQuery(text string) (Query, error) {
	t, err := rabbitmq.ParseTerm(text)
	if err != nil {
		return nil, err
	}
	return compile(t)
}

// ParseTagQueries reads a list of {Tag, Query}.
func ParseTagQueries(text string) (all []TagQuery, err error) {
	t, err := rabbitmq.ParseTerm(text)
	if err != nil {
		return nil, err
	}
	if t.Kind != rabbitmq.List {
		return nil, unreadable(t)
	}
	for _, pair := range t.Items {
		tag, arguments := call(pair)
		if len(arguments) != 1 {
			return nil, unreadable(pair)
		}
		q, err := compile(arguments[0])
		if err != nil {
			return nil, err
		}
		all = append(all, TagQuery{tag, q})
	}
	return all, nil
}

func unreadable(t rabbitmq.Term) error { return fmt.Errorf("%s is not supported", t) }

// call splits a tuple that begins with an atom.
func call(t rabbitmq.Term) (name string, arguments []rabbitmq.Term) {
	if t.Kind != rabbitmq.Tuple || len(t.Items) == 0 || t.Items[0].Kind != rabbitmq.Atom {
		return "", nil
	}
	return t.Items[0].Text, t.Items[1:]
}

// texts returns the values of terms, or nil unless all are strings or atoms.
func texts(terms []rabbitmq.Term) (all []string) {
	for _, t := range terms {
		if t.Kind != rabbitmq.Text && t.Kind != rabbitmq.Atom {
			return nil
		}
		all = append(all, t.Text)
	}
	return all
}

func compile(t rabbitmq.Term) (Query, error) {
	name, arguments := call(t)
	words := texts(arguments)
	oneList := len(arguments) == 1 && arguments[0].Kind == rabbitmq.List
	switch {
	case name == "constant" && len(words) == 1 && (words[0] == "true" || words[0] == "false"):
		return func(*evaluation) (bool, error) { return words[0] == "true", nil }, nil
	case name == "exists" && len(words) == 1:
		return func(e *evaluation) (bool, error) {
			yes, err := e.has(words[0], anyEntry)
			if errors.Is(err, ErrNoBase) {
				return false, nil
			}
			return yes, err
		}, nil
	case name == "in_group" && (len(words) == 1 || len(words) == 2):
		words = append(words, "member")
		return func(e *evaluation) (bool, error) { return e.has(words[0], equality(words[1], e.variables["user_dn"])) }, nil
	case name == "in_group_nested" && len(words) >= 1 && len(words) <= 3:
		words = append(words, []string{"member", "subtree"}[len(words)-1:]...)
		if scope, known := scopes[words[2]]; known {
			return func(e *evaluation) (bool, error) { return e.inNested(words[0], words[1], scope) }, nil
		}
	case name == "not" && len(arguments) == 1:
		q, err := compile(arguments[0])
		return func(e *evaluation) (bool, error) {
			yes, err := q(e)
			return !yes, err
		}, err
	case (name == "and" || name == "or") && oneList:
		return compileList(arguments[0].Items, name == "or")
	case name == "for" && oneList:
		return compileCases(arguments[0].Items)
	case (name == "equals" || name == "match") && len(arguments) == 2:
		return compileComparison(arguments[0], arguments[1], name == "match")
	}
	return nil, unreadable(t)
}

var scopes = map[string]int{
	"subtree": goldap.ScopeWholeSubtree, "singlelevel": goldap.ScopeSingleLevel, "single_level": goldap.ScopeSingleLevel,
	"onelevel": goldap.ScopeSingleLevel, "one_level": goldap.ScopeSingleLevel,
}

// compileList returns a query that stops at the first item whose result is decisive: true for "or",
// false for "and". If none is, an undecided item leaves the query undecided.
func compileList(items []rabbitmq.Term, decisive bool) (_ Query, err error) {
	queries := make([]Query, len(items))
	for i, item := range items {
		if queries[i], err = compile(item); err != nil {
			return nil, err
		}
	}
	return func(e *evaluation) (_ bool, open error) {
		for _, q := range queries {
			switch yes, err := q(e); {
			case undecided(err):
				open = err
			case err != nil, yes == decisive:
				return yes, err
			}
		}
		return !decisive, open
	}, nil
}

// compileCases returns a query that runs the first {Variable, Value, Query} whose variable has the value.
func compileCases(items []rabbitmq.Term) (_ Query, err error) {
	queries, conditions := make([]Query, len(items)), make([][]string, len(items))
	for i, item := range items {
		if _, arguments := call(item); len(arguments) != 2 || texts(item.Items[:2]) == nil {
			return nil, unreadable(item)
		}
		conditions[i] = texts(item.Items[:2])
		if queries[i], err = compile(item.Items[2]); err != nil {
			return nil, err
		}
	}
	return func(e *evaluation) (bool, error) {
		for i, c := range conditions {
			value, set := e.variables[c[0]]
			if !set {
				break
			}
			if value == c[1] {
				return queries[i](e)
			}
		}
		return false, errNoCase
	}, nil
}

// compileComparison returns a query that holds if any value on the left equals, or matches, any on the right.
func compileComparison(a, b rabbitmq.Term, match bool) (Query, error) {
	left, errLeft := compileValues(a, false)
	right, errRight := compileValues(b, match)
	return func(e *evaluation) (bool, error) {
		values, errLeft := left(e)
		wanted, errRight := right(e)
		if err := errors.Join(errLeft, errRight); err != nil {
			return false, err
		}
		for _, w := range wanted {
			fits := func(value string) (yes, decided bool) { return value == w, true }
			if match {
				var err error
				if fits, err = compileExpression(w); err != nil {
					return false, err
				}
			}
			for _, value := range values {
				switch yes, decided := fits(value); {
				case !decided:
					return false, errTooComplex
				case yes:
					return true, nil
				}
			}
		}
		return false, nil
	}, errors.Join(errLeft, errRight)
}

// errTooComplex is the result of a match that ran out of steps.
var errTooComplex = errors.New("a regular expression takes too many steps")

// compileExpression compiles a regular expression in Go's syntax, or else in that of permissions, which has lookarounds.
func compileExpression(text string) (func(string) (yes, decided bool), error) {
	if plain, err := regexp.Compile(text); err == nil {
		return func(s string) (bool, bool) { return plain.MatchString(s), true }, nil
	}
	pattern, err := policy.CompilePattern(text)
	if err != nil {
		return nil, err
	}
	return pattern.Decide, nil
}

// compileValues reads "text", {string, "text"} or {attribute, DN, Name}. In a regular expression the
// variables are quoted, so that a user called .* gains nothing.
func compileValues(t rabbitmq.Term, expression bool) (func(*evaluation) ([]string, error), error) {
	name, arguments := call(t)
	words := texts(arguments)
	if t.Kind == rabbitmq.Text {
		name, words = "string", []string{t.Text}
	}
	switch {
	case name == "string" && len(words) == 1:
		var escape func(_, value string) string
		if expression {
			if _, err := compileExpression(reference.ReplaceAllString(words[0], "x")); err != nil {
				return nil, err
			}
			escape = func(_, value string) string { return regexp.QuoteMeta(value) }
		}
		return func(e *evaluation) ([]string, error) { return []string{e.fill(words[0], escape)}, nil }, nil
	case name == "attribute" && len(words) == 2:
		return func(e *evaluation) ([]string, error) {
			found, err := e.search(Search{Base: e.fillDN(words[0]), Filter: anyEntry, Attribute: words[1]})
			if errors.Is(err, ErrNoBase) {
				return nil, nil
			} else if len(found) == 0 {
				return nil, err
			}
			return found[0].Values, err
		}, nil
	}
	return nil, unreadable(t)
}

const anyEntry = "(objectClass=*)"

// has reports whether the entry that a pattern names exists and passes a filter.
func (e *evaluation) has(pattern, filter string) (bool, error) {
	found, err := e.search(Search{Base: e.fillDN(pattern), Filter: filter})
	return len(found) > 0, err
}

// inNested reports whether the user is in a group, or in a group that is in it, and so on. Groups may
// form a cycle.
func (e *evaluation) inNested(pattern, attribute string, scope int) (bool, error) {
	wanted := e.fillDN(pattern)
	seen := map[string]bool{}
	for members := []string{e.variables["user_dn"]}; len(members) > 0; members = members[1:] {
		groups, err := e.search(Search{Base: e.groupBase, Scope: scope, Filter: equality(attribute, members[0])})
		if err != nil {
			return false, err
		}
		for _, g := range groups {
			if sameDN(g.DN, wanted) {
				return true, nil
			}
			if key := strings.ToLower(g.DN); !seen[key] {
				seen[key], members = true, append(members, g.DN)
			}
		}
	}
	return false, nil
}

// sameDN compares two names, apart from case, spacing and the form of escapes.
func sameDN(a, b string) bool {
	x, errX := goldap.ParseDN(a)
	y, errY := goldap.ParseDN(b)
	return errX == nil && errY == nil && x.EqualFold(y)
}
