package topology

import (
	"errors"
	"net/url"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// reference matches the escape $${, or a variable with its optional default and a following @, or else a ${ that begins neither.
var reference = regexp.MustCompile(`\$\$\{|\$\{([A-Za-z_]\w*)(:-[^{}]*)?\}(@?)|\$\{`)

// maxVariableBytes limits how much the values of variables may add to a file.
const maxVariableBytes = 32 << 20

// scalar returns a scalar node as its author meant it: with the values of its variables, and without the line break that YAML
// keeps at the end of a block.
func (r *reader) scalar(n *yaml.Node) (*yaml.Node, error) {
	typed := n.Value
	if n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		typed = strings.TrimRight(typed, "\n")
	}
	value, err := r.expand(n, typed)
	if err != nil || value == n.Value {
		return n, err
	}
	meant := *n
	meant.Value = value
	if n.Style == 0 && (decimal.MatchString(value) || value == "true" || value == "false") {
		meant.Tag = "" // without quotes, a variable can stand for a number or a boolean
	}
	return &meant, nil
}

// Expand replaces the variables in a text that is not from a file, such as an argument of a command.
func Expand(typed string, getenv func(string) string) (string, error) {
	r := reader{getenv: getenv}
	expanded, err := r.expand(&yaml.Node{}, typed)
	return expanded, errors.Unwrap(err) // without the number of a line
}

// expand replaces the variables in the text of a node. The value of a variable is never read as YAML or expanded again.
func (r *reader) expand(n *yaml.Node, typed string) (expanded string, err error) {
	if !strings.Contains(typed, "${") {
		return typed, nil
	}
	isURI := strings.Contains(typed, "://")
	expanded = reference.ReplaceAllStringFunc(typed, func(match string) (value string) {
		if err == nil {
			value, err = r.valueOfReference(n, match, isURI)
		}
		return value
	})
	return expanded, err
}

func (r *reader) valueOfReference(n *yaml.Node, match string, isURI bool) (string, error) {
	switch match {
	case "$${":
		return "${", nil
	case "${": // the error does not quote the value, which may be a password
		return "", errorAt(n, "a variable must be written as ${NAME} or ${NAME:-default}, and the text ${ as $${")
	}
	parts := reference.FindStringSubmatch(match)
	name, at := parts[1], parts[3]
	value := r.getenv(name)
	if value == "" { // a CI system turns a missing secret into an empty variable
		fallback, hasFallback := strings.CutPrefix(parts[2], ":-")
		if !hasFallback {
			return "", errorAt(n, "the environment variable %s is empty or not set; set it, or write ${%[1]s:-default}", name)
		}
		value = fallback
	}
	if isURI && at != "" { // the variable is the password in a URI
		value = strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
	}
	r.variableBytes += len(value)
	if r.variableBytes > maxVariableBytes {
		return "", errorAt(n, "the variables up to here add more than %d MiB to the file", maxVariableBytes>>20)
	}
	return value + at, nil
}

// escaped returns a value of the broker as a file must have it, so that no part of it is taken for a variable.
func escaped(value any) any {
	return mapLeaves(value, func(leaf any) any {
		if s, isText := leaf.(string); isText {
			return strings.ReplaceAll(s, "${", "$${")
		}
		return leaf
	})
}
