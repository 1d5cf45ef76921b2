package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cast"
	"github.com/spf13/viper"
	"go.yaml.in/yaml/v3"

	"amqpd/internal/config/parse"
	"amqpd/internal/plumbing/textfile"
	"amqpd/internal/plumbing/yamlfile"
)

// readSettingsFile reads a YAML or TOML file. One file may serve every command, so all keys of the
// full table are accepted. An unknown key is an error, because a silently ignored setting is worse
// than a node that does not start.
func readSettingsFile(path string) (*viper.Viper, error) {
	codecs := viper.NewCodecRegistry()
	for _, format := range []string{"yaml", "yml"} {
		if err := codecs.RegisterCodec(format, yamlAsTyped{}); err != nil {
			return nil, err
		}
	}
	v := viper.NewWithOptions(viper.WithCodecRegistry(codecs))
	v.SetConfigType(strings.TrimPrefix(strings.ToLower(filepath.Ext(path)), "."))
	text, err := textfile.Lines(path)
	if err == nil {
		err = v.ReadConfig(bytes.NewReader(text))
	}
	if err != nil {
		var toml interface{ Position() (line, column int) }
		if errors.As(err, &toml) {
			line, _ := toml.Position()
			return nil, fmt.Errorf("--config: cannot read %s: line %d: %w", path, line, err)
		}
		if strings.Contains(err.Error(), "cannot start any token") {
			err = fmt.Errorf("%w; a text that begins with @ or %% has to be in quotes", err)
		}
		return nil, fmt.Errorf("--config: cannot read %s: %w", path, parse.PlainCause(err))
	}
	known := keysOf(settings)
	for _, key := range v.AllKeys() {
		if !slices.Contains(known, key) {
			return nil, fmt.Errorf("%s: there is no setting %s; %s", path, key, parse.Suggest("", key, known, "amqpd help serve lists them"))
		}
		if textual(key) && !asTyped(v.Get(key), text) {
			return nil, fmt.Errorf("%s: %s is read as a number or a date, which changes it; put it in quotes", path, key)
		}
	}
	return v, nil
}

// textual reports whether a setting's value is a string, even if it looks like a number.
func textual(key string) bool {
	return slices.ContainsFunc(settings, func(s setting) bool {
		return s.key == strings.ToLower(key) && slices.Contains([]string{"text", "name", "path", "list"}, s.kind)
	})
}

// asTyped reports whether a parsed value, when formatted again, appears literally in the file. TOML
// turns 1.10 into 1.1.
func asTyped(value any, file []byte) bool {
	switch value := value.(type) {
	case string, map[string]any, nil:
		return true
	case []any:
		return !slices.ContainsFunc(value, func(item any) bool { return !asTyped(item, file) })
	}
	return regexp.MustCompile(`[=\[,\s]` + regexp.QuoteMeta(cast.ToString(value)) + `($|[\],#\s])`).Match(file)
}

// yamlAsTyped is a YAML codec that keeps the values of textual settings as they were typed.
// YAML itself reads the password 012345 as the octal number 5349, and null as no value.
type yamlAsTyped struct{}

// Encode implements viper.Codec.
func (yamlAsTyped) Encode(map[string]any) ([]byte, error) { return nil, errors.ErrUnsupported }

// Decode implements viper.Codec.
func (yamlAsTyped) Decode(text []byte, values map[string]any) error {
	root, err := yamlfile.Parse(text)
	if root == nil {
		return err
	}
	var nodes map[string]yaml.Node
	if err := root.Decode(&nodes); err != nil {
		return err
	}
	for key, node := range nodes {
		asJSON := isStructured(&node) && slices.ContainsFunc(settings, func(s setting) bool { return s.key == strings.ToLower(key) && s.kind == "JSON" })
		if asJSON {
			keepDigits(&node, slices.Contains(keysOf(tagRows), strings.ToLower(key)))
		}
		keepText(&node, key)
		var value any
		if err := node.Decode(&value); err != nil {
			return err
		}
		if asJSON {
			object, err := json.Marshal(value)
			if err != nil {
				return fmt.Errorf("%s cannot be written as JSON: %w", key, err)
			}
			value = string(object)
		}
		values[key] = value
	}
	return nil
}

// isStructured reports whether node is a mapping or a list of mappings.
func isStructured(node *yaml.Node) bool {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return node.Kind == yaml.MappingNode || node.Kind == yaml.SequenceNode && slices.ContainsFunc(node.Content, func(item *yaml.Node) bool {
		return item.Kind == yaml.MappingNode || item.Alias != nil && item.Alias.Kind == yaml.MappingNode
	})
}

// textFields are the fields of JSON settings that are strings even if they look like numbers.
var textFields = []string{"name", "password", "pattern", "queue-pattern"}

// keepDigits marks the scalars below node as strings, unless JSON would write them as they were typed. With allText
// it marks those too.
func keepDigits(node *yaml.Node, allText bool) {
	var value any
	if node.Kind == yaml.ScalarNode && node.ShortTag() != "!!merge" && node.Decode(&value) == nil {
		text, _ := json.Marshal(value)
		if allText || string(text) != node.Value {
			node.Tag = "!!str"
		}
	}
	for i, item := range node.Content {
		isTextField := node.Kind == yaml.MappingNode && i%2 == 1 && item.Kind == yaml.ScalarNode && slices.Contains(textFields, node.Content[i-1].Value)
		keepDigits(item, allText || isTextField)
	}
}

// octal matches numbers that YAML reads as octal although users mean decimal.
var octal = regexp.MustCompile(`^0[0-9]+$`)

// keepText marks the scalars of a setting's value as strings if YAML would otherwise change them. An
// empty password, as caused by an unquoted #, stays empty instead of becoming the default.
func keepText(node *yaml.Node, key string) {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	secret := slices.ContainsFunc(settings, func(s setting) bool { return s.key == strings.ToLower(key) && s.secret })
	switch {
	case node.Kind == yaml.SequenceNode:
		for _, item := range node.Content {
			if item.Kind != yaml.SequenceNode && (item.Alias == nil || item.Alias.Kind == yaml.ScalarNode) {
				keepText(item, key)
			}
		}
	case node.Kind != yaml.ScalarNode, node.ShortTag() == "!!null" && !secret:
	case textual(key), octal.MatchString(node.Value):
		node.Tag = "!!str"
	}
}
