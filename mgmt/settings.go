package mgmt

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"amqpd/mgmt/jsonshape"
)

// Setting is one setting of the node.
type Setting struct {
	Name       string // the key used in a settings file
	Value      string // the value in effect
	Configured string // the value from flags, environment and settings file
	Default    string
	Form, Unit string // the value's syntax, and the unit of a bare number
	Changes    string // when a change takes effect: "at once", "for new connections", ...
	Doc        string
}

// Settings returns access to the node's settings. Implementations must be safe for concurrent use.
type Settings interface {
	// Settings lists all settings.
	Settings() []Setting
	// Set changes a setting until the next start. It returns ErrNoSetting, or an error whose text is
	// meant for the user.
	Set(name, value string) error
}

// ErrNoSetting is returned for an unknown setting name.
var ErrNoSetting = errors.New("there is no such setting")

// noSettings is used if Options.Settings is nil.
type noSettings struct{}

// Settings returns nil.
func (noSettings) Settings() []Setting { return nil }

// Set returns ErrNoSetting.
func (noSettings) Set(string, string) error { return ErrNoSetting }

var settingShape = jsonshape.Of[Setting]{
	{"name", func(s Setting) value { return str(s.Name) }},
	{"value", func(s Setting) value { return str(s.Value) }},
	{"configured", func(s Setting) value { return str(s.Configured) }},
	{"default", func(s Setting) value { return str(s.Default) }},
	{"form", func(s Setting) value { return str(s.Form) }},
	{"unit", func(s Setting) value { return jsonshape.StringOrMissing(s.Unit) }},
	{"changes", func(s Setting) value { return str(s.Changes) }},
	{"description", func(s Setting) value { return str(s.Doc) }},
}

// listSettings handles GET /api/settings.
func listSettings(c *call) error { return items(c, settingShape, c.s.settings.Settings()) }

// setting handles GET /api/settings/{name}.
func setting(c *call) error {
	for _, s := range c.s.settings.Settings() {
		if s.Name == c.path("name") {
			return single(c, settingShape, s)
		}
	}
	return notFound()
}

// putSetting handles PUT /api/settings/{name} with a body such as {"value":"2GiB"}. The value may also
// be a JSON number, boolean or array.
func putSetting(c *call) error {
	b, err := c.bodyWith("value")
	if err != nil {
		return err
	}
	v, err := decodeAny(b["value"])
	if err != nil {
		return err
	}
	text, ok := settingText(v)
	if !ok {
		return badRequest("the value must be a string, a number, a boolean or a list of these")
	}
	name := c.path("name")
	err = c.s.settings.Set(name, text)
	if errors.Is(err, ErrNoSetting) {
		return notFound()
	}
	if err != nil {
		return badRequest("%v", err)
	}
	for _, s := range c.s.settings.Settings() {
		if s.Name == name {
			c.audited("setting.put", "", name, "value="+s.Value+" node="+c.s.broker.NodeName()) // the displayed value, which hides secrets
		}
	}
	return c.noContent()
}

// settingText formats a JSON value as it would appear in a settings file.
func settingText(v any) (text string, ok bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case json.Number:
		return v.String(), true
	case bool:
		return strconv.FormatBool(v), true
	case []any:
		texts := make([]string, len(v))
		for i, item := range v {
			if _, nested := item.([]any); nested {
				return "", false
			}
			if texts[i], ok = settingText(item); !ok {
				return "", false
			}
		}
		return strings.Join(texts, ","), true
	}
	return "", false
}
