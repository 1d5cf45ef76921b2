package selector

import (
	"fmt"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// ErlangArgument is the binding argument in which RabbitMQ's JMS client sends a selector.
const ErlangArgument = "rjms_erlang_selector"

const (
	maxCharacters = 4096     // of a JMS selector or an SQL filter
	maxSQLTokens  = 200      // as in RabbitMQ
	maxFields     = 16       // of a property filter, as in RabbitMQ
	maxBytes      = 32 << 10 // of any argument
	maxDepth      = 200      // of parentheses, prefix operators and terms
)

// Selector is a compiled set of filters. It is immutable.
type Selector struct {
	root  *node
	key   string
	slots map[string]int // see slotsOf
}

// language is an argument that holds a filter. parse returns nil for one that passes everything.
type language struct {
	argument string
	parse    func(text string) (*node, error)
}

// languages ends with the one that only bindings have.
var languages = []language{
	{protocol.PropertiesFilterArgument, parseProperties},
	{protocol.ApplicationFilterArgument, parseApplication},
	{protocol.SelectorArgument, parseJMS},
	{protocol.SQLFilterArgument, parseSQL},
	{ErlangArgument, parseErlang},
}

// ForConsumer compiles the filters among the arguments of basic.consume. The result is nil if there are none.
func ForConsumer(arguments amqp.Table) (*Selector, error) {
	return compile(arguments, languages[:len(languages)-1])
}

// ForBinding is ForConsumer for the arguments of a binding, which may also have ErlangArgument.
func ForBinding(arguments amqp.Table) (*Selector, error) { return compile(arguments, languages) }

// Check returns the error of ForConsumer.
func Check(arguments amqp.Table) error {
	_, err := ForConsumer(arguments)
	return err
}

func compile(arguments amqp.Table, accepted []language) (*Selector, error) {
	var root *node
	var key string
	for _, l := range accepted {
		v, has := arguments.Get(l.argument)
		if !has || v.Kind() == amqp.KindVoid {
			continue
		}
		text, is := textOf(v)
		if !is || len(text) > maxBytes {
			return nil, fmt.Errorf("invalid %s: not a string of at most %d bytes", l.argument, maxBytes)
		}
		n, err := l.parse(text)
		if err != nil {
			return nil, fmt.Errorf("invalid %s: %w", l.argument, err)
		}
		root, key = both(root, n), fmt.Sprintf("%s%s %d %s", key, l.argument, len(text), text)
	}
	if root == nil {
		return nil, nil
	}
	return &Selector{root, key, slotsOf(root)}, nil
}

// tokenMemory is the most bytes that a word or a symbol takes once it is compiled, apart from its text.
const tokenMemory = 256

// Memory estimates the bytes that the filters among some arguments take once they are compiled, without compiling them.
func Memory(arguments amqp.Table) int64 {
	tokens := 0
	for _, l := range languages {
		v, _ := arguments.Get(l.argument)
		text, _ := textOf(v)
		inWord := false
		for _, r := range text {
			continues := inWord && inName(r)
			if !continues && !strings.ContainsRune(" '()", r) {
				tokens++
			}
			inWord = inName(r)
		}
	}
	return int64(tokens * tokenMemory)
}

func textOf(v amqp.Value) (string, bool) {
	if text, is := v.Str(); is {
		return text, true
	}
	return v.Binary()
}

// Key is equal for selectors that were compiled from the same filters.
func (s *Selector) Key() string { return s.key }

// Matches tests the message with the given content header. now is the value of UTC(), in Unix ms.
func (s *Selector) Matches(header []byte, now int64) bool {
	m := subject{now: now}
	m.readStored(header)
	return s.test(&m)
}

// MatchesEncoded tests a message in the encoding of AMQP 1.0.
func (s *Selector) MatchesEncoded(encoded []byte, now int64) bool {
	m := subject{now: now}
	m.readSections(encoded)
	return s.test(&m)
}
