package topology

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"amqpd/internal/plumbing/textfile"
	"amqpd/internal/plumbing/yamlfile"
)

// Both syntaxes are parsed into the nodes of the YAML library, which know their lines.

var errEmpty = errors.New(`the file is empty; a file that defines nothing on purpose must say "queues: []"`)

// jsonStart matches a comment or an object with a quoted key. YAML's flow style begins with a brace too, but with a bare key.
var jsonStart = regexp.MustCompile(`^(/|\{\s*["'/}])`)

// parse returns the root of a file.
func parse(content []byte) (*yaml.Node, error) {
	content = textfile.Decode(content)
	if err := textfile.Check(content); err != nil {
		return nil, err
	}
	start := bytes.TrimSpace(content)
	if len(start) == 0 {
		return nil, errEmpty
	}
	if jsonStart.Match(start) {
		return parseJSON(content)
	}
	return parseYAML(content)
}

func parseYAML(content []byte) (*yaml.Node, error) {
	root, err := yamlfile.Parse(content)
	if syntax := (*yamlfile.SyntaxError)(nil); errors.As(err, &syntax) {
		return nil, fmt.Errorf("this is not valid YAML: %s; indent with spaces, and put quotes around a value that begins with * or another sign, "+
			"and around a ${NAME} within braces or brackets", strings.TrimPrefix(err.Error(), "yaml: "))
	}
	if err == nil && root == nil {
		return nil, errEmpty
	}
	return root, err
}

// jsonParser converts JSON to nodes. The YAML library cannot do that, because it refuses some of JSON's escapes.
type jsonParser struct {
	tokens  *jsontext.Decoder
	content []byte
	counted int64 // the offset up to which line has counted the content
	line    int
}

func parseJSON(content []byte) (*yaml.Node, error) {
	content, err := textfile.JSON(content)
	if err != nil {
		return nil, err
	}
	// pairs reports a duplicate name, with its line.
	tokens := jsontext.NewDecoder(bytes.NewBuffer(content), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	p := jsonParser{tokens: tokens, content: content, line: 1}
	return p.node()
}

// node returns the next key or value, or nil at the end of an object or an array.
func (p *jsonParser) node() (*yaml.Node, error) {
	token, err := p.tokens.ReadToken()
	if err != nil {
		return nil, err
	}
	end := p.tokens.InputOffset()
	p.line += bytes.Count(p.content[p.counted:end], []byte("\n"))
	p.counted = end
	switch token.Kind() {
	case jsontext.KindEndObject, jsontext.KindEndArray:
		return nil, nil
	case jsontext.KindBeginObject:
		return p.collection(yaml.MappingNode)
	case jsontext.KindBeginArray:
		return p.collection(yaml.SequenceNode)
	case jsontext.KindString:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Line: p.line, Value: token.String()}, nil
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Line: p.line, Value: token.String()}, nil // a number, true, false or null
}

func (p *jsonParser) collection(kind yaml.Kind) (*yaml.Node, error) {
	n := &yaml.Node{Kind: kind, Line: p.line}
	for {
		child, err := p.node()
		if child == nil || err != nil {
			return n, err
		}
		n.Content = append(n.Content, child)
	}
}

func errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %w", n.Line, fmt.Errorf(format, args...))
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// resolved follows an alias.
func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// pair is a member of a mapping.
type pair struct{ key, value *yaml.Node }

// checkValue refuses a key with nothing behind it, unless the key takes a table, whose members may all be commented out.
func (p pair) checkValue(f form) error {
	if isNull(p.value) && p.value.Value == "" && f.holds != aTable {
		return errorAt(p.key, "%q has no value; a value that begins with # needs quotes, and an empty list is []", p.key.Value)
	}
	return nil
}

// pairs returns the members of a mapping, including those that it merges with <<. what names the mapping in an error.
func pairs(n *yaml.Node, what string) ([]pair, error) {
	return appendPairs(nil, map[string]*yaml.Node{}, n, what)
}

// appendPairs appends the members of n whose keys are new. origins has the mapping from which each key so far has come.
func appendPairs(all []pair, origins map[string]*yaml.Node, n *yaml.Node, what string) (_ []pair, err error) {
	mapping := resolved(n)
	if mapping.Kind != yaml.MappingNode {
		return nil, errorAt(mapping, "%s must consist of names with values", what)
	}
	var merged []*yaml.Node
	for member := range slices.Chunk(mapping.Content, 2) {
		key, value := resolved(member[0]), resolved(member[1])
		switch {
		case key.Kind != yaml.ScalarNode:
			return nil, errorAt(key, "a key is a list or a table, as in a template's {{ NAME }}; a variable is written as ${NAME}")
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case key.ShortTag() == "!!merge":
			merged = append(merged, value)
		case origins[key.Value] == n:
			return nil, errorAt(key, "%q appears twice", key.Value)
		case origins[key.Value] == nil:
			origins[key.Value] = n
			all = append(all, pair{key, value})
		}
	}
	for _, other := range merged {
		use := *other // a mapping that is merged twice does not have its keys twice
		all, err = appendPairs(all, origins, &use, "what << merges")
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}
