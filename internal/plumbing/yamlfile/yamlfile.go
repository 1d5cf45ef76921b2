// Package yamlfile parses the YAML files that people write for amqpd: the settings, and the files of amqpd apply. It refuses what
// the YAML library would pass over in silence, which is a second document and a tag that only another program resolves.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"
)

// The library reads YAML 1.2, but accepts only the directive of 1.1.
var version12 = regexp.MustCompile(`(?m)^%YAML[ \t]+1\.2\b`)

// Parse returns the root of the only document in text, or nil if there is none. Empty documents, such as after a final "---", do
// not count. The caller can follow all aliases without running out of memory.
func Parse(text []byte) (root *yaml.Node, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(version12.ReplaceAll(text, []byte("%YAML 1.1"))))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		switch {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, explain(text, err)
		case document.Content[0].ShortTag() == "!!null":
			continue
		case root != nil:
			return nil, fmt.Errorf("line %d: a second YAML document begins; remove the ---, and put everything into one document", document.Line)
		}
		root = document.Content[0]
		c := checker{sizes: map[*yaml.Node]int{}}
		if _, err := c.check(root); err != nil {
			return nil, err
		}
	}
}

// SyntaxError is an error of the YAML library.
type SyntaxError struct{ error }

// pasted has what comes into a file with text from a web page or a chat. For these the library names a later line or none.
var pasted = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile("(?m)^```"), "this is the fence of a Markdown code block; remove the line"},
	{regexp.MustCompile(`(?m)^ *(-|(- )?[\w-]+:)?\x{a0}`), "this line has a no-break space where YAML needs an ordinary space"},
}

// explain returns the error for a text that the library has refused with err.
func explain(text []byte, err error) error {
	for _, p := range pasted {
		if at := p.pattern.FindIndex(text); at != nil {
			return fmt.Errorf("line %d: %s", 1+bytes.Count(text[:at[0]], []byte("\n")), p.advice)
		}
	}
	return &SyntaxError{err}
}

const (
	// maxAliasBytes limits how much the aliases of a file may add to its size.
	maxAliasBytes = 32 << 20
	// nodeBytes is what a node counts besides its text, because an empty list takes memory too.
	nodeBytes = 16
)

var knownTags = []string{"!!str", "!!int", "!!float", "!!bool", "!!null", "!!timestamp", "!!map", "!!seq", "!!merge"}

// checker visits each node of a document once.
type checker struct {
	sizes      map[*yaml.Node]int // of the anchored nodes that have ended
	aliasBytes int
}

// check returns the size that a node has when its aliases are expanded.
func (c *checker) check(n *yaml.Node) (size int, err error) {
	if n.Kind == yaml.AliasNode {
		return c.checkAlias(n)
	}
	if !slices.Contains(knownTags, n.ShortTag()) {
		return 0, tagError(n)
	}
	size = nodeBytes + len(n.Value)
	for _, child := range n.Content {
		childSize, err := c.check(child)
		if err != nil {
			return 0, err
		}
		size += childSize
	}
	if n.Anchor != "" {
		c.sizes[n] = size
	}
	return size, nil
}

func (c *checker) checkAlias(n *yaml.Node) (size int, err error) {
	size, hasEnded := c.sizes[n.Alias]
	if !hasEnded {
		return 0, fmt.Errorf("line %d: the alias *%s is a part of its own anchor", n.Line, n.Value)
	}
	c.aliasBytes += size
	if c.aliasBytes > maxAliasBytes {
		return 0, fmt.Errorf("line %d: the aliases up to here add more than %d MiB to the file", n.Line, maxAliasBytes>>20)
	}
	return size, nil
}

func tagError(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode && n.Value == "" { // the tag is probably a password, so the error must not show it
		return fmt.Errorf("line %d: a value that begins with ! is a YAML tag; put it in quotes", n.Line)
	}
	return fmt.Errorf("line %d: amqpd does not know the YAML tag %s; write the value itself, in quotes if it begins with an exclamation mark", n.Line, n.ShortTag())
}
