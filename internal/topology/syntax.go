package topology

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"amqpd/internal/units"
	"amqpd/textfile"
)

// Both syntaxes are parsed into the nodes of the YAML library, which know their lines.

var errEmpty = errors.New(`the file is empty; a file that defines nothing on purpose must say "queues: []"`)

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
	if start[0] == '{' || start[0] == '/' {
		return parseJSON(content)
	}
	return parseYAML(content)
}

func parseYAML(content []byte) (*yaml.Node, error) {
	// Unlike JSON, YAML stays valid when it is cut: "x-max-length: 1000" would become a limit of 10.
	if !bytes.ContainsAny(content[len(content)-1:], "\r\n") {
		return nil, fmt.Errorf("line %d: the file ends within a line, so it may have been cut; if it is complete, end it with a line break",
			1+bytes.Count(content, []byte("\n")))
	}
	var root *yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(content)); ; {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = document.Decode(new(any)) // refuses aliases that contain themselves, or that expand without bounds
		}
		switch {
		case err != nil:
			return nil, yamlError(err)
		case isNull(document.Content[0]):
		case root != nil:
			return nil, errorAt(&document, "a second document begins; put all definitions into one")
		default:
			root = document.Content[0]
		}
	}
	if root == nil {
		return nil, errEmpty
	}
	return root, nil
}

var yamlPrefixes = strings.NewReplacer("yaml: ", "", "unmarshal errors:", "")

// yamlError puts an error of the YAML library on one line, and adds the usual causes.
func yamlError(err error) error {
	reason := strings.Join(strings.Fields(yamlPrefixes.Replace(err.Error())), " ")
	return fmt.Errorf("this is not valid YAML: %s; indent with spaces, and put quotes around a value that begins with * or another sign", reason)
}

// jsonParser converts JSON to nodes. The YAML library cannot do that, because it refuses some of JSON's escapes.
type jsonParser struct {
	*json.Decoder
	content []byte
	counted int64 // the offset up to which line counts
	line    int
}

func parseJSON(content []byte) (*yaml.Node, error) {
	content, err := textfile.JSON(content)
	if err != nil {
		return nil, err
	}
	p := jsonParser{Decoder: json.NewDecoder(bytes.NewReader(content)), content: content, line: 1}
	p.UseNumber()
	return p.node()
}

func (p *jsonParser) node() (*yaml.Node, error) {
	token, err := p.Token()
	if err != nil {
		return nil, err
	}
	p.line += bytes.Count(p.content[p.counted:p.InputOffset()], []byte("\n"))
	p.counted = p.InputOffset()
	delimiter, nests := token.(json.Delim)
	if !nests {
		n := scalarNode(token)
		n.Line = p.line
		return n, nil
	}
	n := &yaml.Node{Kind: yaml.SequenceNode, Line: p.line}
	if delimiter == '{' {
		n.Kind = yaml.MappingNode
	}
	for p.More() {
		child, err := p.node()
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, child)
	}
	_, err = p.Token()
	return n, err
}

// scalarNode returns the node for a string, a json.Number, a boolean or nil.
func scalarNode(value any) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(value)}
	switch value.(type) {
	case nil:
		n.Tag, n.Value = "!!null", "null"
	case string:
		n.Tag = "!!str"
	}
	return n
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

// pairs returns the members of a mapping, including those that it merges with <<. what names the mapping in an error.
func pairs(n *yaml.Node, what string) (all []pair, err error) {
	n = resolved(n)
	if n.Kind != yaml.MappingNode {
		return nil, errorAt(n, "%s must consist of names with values", what)
	}
	seen := map[string]bool{}
	var merged []*yaml.Node
	for i := 0; i < len(n.Content); i += 2 {
		key, value := resolved(n.Content[i]), resolved(n.Content[i+1])
		switch {
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case key.ShortTag() == "!!merge":
			merged = append(merged, value)
		case seen[key.Value]:
			return nil, errorAt(key, "%q appears twice", key.Value)
		case isNull(value) && value.Value == "":
			return nil, errorAt(key, "%q has no value; a value that begins with # needs quotes, and an empty list is []", key.Value)
		default:
			seen[key.Value] = true
			all = append(all, pair{key, value})
		}
	}
	for _, other := range merged {
		inherited, err := pairs(other, "what << merges")
		if err != nil {
			return nil, err
		}
		for _, p := range inherited {
			if !seen[p.key.Value] {
				seen[p.key.Value] = true
				all = append(all, p)
			}
		}
	}
	return all, nil
}

// valueOf converts a node to what JSON can hold. With hasUnits, the durations and sizes in its tables become numbers.
func valueOf(n *yaml.Node, hasUnits bool) (any, error) {
	n = resolved(n)
	switch n.Kind {
	case yaml.MappingNode:
		return tableOf(n, hasUnits)
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, element := range n.Content {
			value, err := valueOf(element, hasUnits)
			if err != nil {
				return nil, err
			}
			list[i] = value
		}
		return list, nil
	}
	switch n.ShortTag() {
	case "!!null":
		return nil, nil
	case "!!bool":
		return strings.EqualFold(n.Value, "true"), nil
	case "!!int", "!!float":
		digits := strings.ReplaceAll(strings.TrimPrefix(n.Value, "+"), "_", "")
		if !decimal.MatchString(digits) { // 010 is 8 in some versions of YAML, and 10 in others
			return nil, errorAt(n, "%s is ambiguous; write a plain decimal number, or put it in quotes", n.Value)
		}
		return json.Number(digits), nil
	}
	return n.Value, nil
}

var decimal = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?$`)

func tableOf(n *yaml.Node, hasUnits bool) (Table, error) {
	members, err := pairs(n, "a table")
	if err != nil {
		return nil, err
	}
	t := make(Table, len(members))
	for _, p := range members {
		value, err := valueOf(p.value, hasUnits)
		if err != nil {
			return nil, err
		}
		if hasUnits {
			value, err = units.Value(p.key.Value, value)
		}
		if err != nil {
			return nil, errorAt(p.value, "%w", err)
		}
		t[p.key.Value] = value
	}
	return t, nil
}
