package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/plumbing/spelling"
	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/plumbing/units"
)

// settingKey is an item of GET /api/policy-keys: a policy key, the argument with the same meaning, or both.
type settingKey struct {
	Key, Argument, Type string
	Choices             []string
}

// parsePairs parses words of the form KEY=VALUE. A value is JSON if it can be, and otherwise text, unless its key is known to take text.
// KEY:=JSON means the same, because that is the form of a number in the headers of amqpd publish.
func parsePairs(pairs []string, known []settingKey) (object, error) {
	values := object{}
	for _, pair := range pairs {
		name, text, found := strings.Cut(pair, "=")
		if json.Valid([]byte(text)) {
			name = strings.TrimSuffix(name, ":")
		}
		if !found || name == "" {
			return nil, usageError("%q is not of the form KEY=VALUE", pair)
		}
		if _, twice := values[name]; twice {
			return nil, usageError("%s is given twice", name)
		}
		form := ""
		if i := slices.IndexFunc(known, func(k settingKey) bool { return k.Key == name || k.Argument == name }); i >= 0 {
			form = known[i].Type
		}
		switch {
		case json.Valid([]byte(text)) && (form != "text" || strings.HasPrefix(text, `"`)):
			values[name] = json.RawMessage(text)
		case form == "nodes":
			values[name] = strings.Split(text, ",")
		default:
			value, err := parseText(name, text, form)
			if err != nil {
				return nil, err
			}
			values[name] = value
		}
	}
	return values, nil
}

// parseText returns the value of a key whose text is no JSON. It refuses a text for a key that takes another form. The broker
// would refuse it too, but in RabbitMQ's words, which do not name the right form.
func parseText(name, text, form string) (any, error) {
	value, err := units.Value(name, text)
	_, isText := value.(string)
	switch {
	case err != nil:
		return nil, usageError("%v", err)
	case form == "boolean":
		return nil, usageError("%s cannot be %q; give true or false", name, text)
	case form == "integer" && isText:
		return nil, usageError("%s cannot be %q; give a whole number", name, text)
	}
	return value, nil
}

// parseArguments parses the values of --arg for a queue or exchange. The broker stores an unknown argument without acting
// on it, so a name that is nearly a known one is refused here.
func (c *call) parseArguments(pairs []string) (object, error) {
	var known []settingKey
	if len(pairs) > 0 {
		if err := c.get(path("policy-keys"), &known); err != nil {
			return nil, err
		}
	}
	arguments, err := parsePairs(pairs, known)
	for name, value := range arguments {
		if i := slices.IndexFunc(known, func(k settingKey) bool { return k.Argument == name }); i >= 0 {
			word, isWord := value.(string)
			if choices := known[i].Choices; isWord && choices != nil && !slices.Contains(choices, word) {
				return nil, usageError("%s cannot be %q; choose among %s", name, word, strings.Join(choices, ", "))
			}
			continue
		}
		for _, k := range known {
			if k.Argument != "" && spelling.Edits(name, k.Argument) <= 2 {
				return nil, usageError("there is no argument %s; did you mean %s?", name, k.Argument)
			}
		}
	}
	return arguments, err
}

// formatValue formats a value as it would be typed.
func formatValue(value any) string {
	if text, isText := value.(string); isText && text != "" && !json.Valid([]byte(text)) {
		return text
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // the value came from JSON
	return strings.TrimSpace(text.String())
}

// formatPairs formats arguments or a policy's definition as they would be typed.
func formatPairs(values object) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		pairs = append(pairs, name+"="+formatValue(values[name]))
	}
	return strings.Join(pairs, " ")
}

// formatSetting formats the value of a policy key with its unit.
func formatSetting(key string, value any) string {
	text := formatValue(value)
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil:
		return text
	case units.IsSize(key):
		return terminal.Size(n)
	case units.IsDuration(key):
		if n < 1000 {
			return text + " ms"
		}
		return fmt.Sprintf("%s ms (%s)", terminal.Number(n), formatSeconds(n/1000))
	}
	return terminal.Number(n)
}

// formatSeconds formats a duration in its two largest units, as in "2d 3h".
func formatSeconds(seconds int64) string {
	steps := []struct {
		name    string
		seconds int64
	}{{"d", 86400}, {"h", 3600}, {"m", 60}, {"s", 1}}
	for i, unit := range steps[:len(steps)-1] {
		if seconds < unit.seconds {
			continue
		}
		text := fmt.Sprint(seconds/unit.seconds, unit.name)
		if rest := seconds % unit.seconds / steps[i+1].seconds; rest > 0 {
			text += fmt.Sprint(" ", rest, steps[i+1].name)
		}
		return text
	}
	return fmt.Sprint(seconds, "s")
}
