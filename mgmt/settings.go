package mgmt

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
)

// Setting is one setting of the node.
type Setting struct {
	Name       string // its key, as in a settings file
	Value      string // in force
	Configured string // as flags, environment and settings file have it
	Default    string
	Form, Unit string // what a value looks like, and what a bare number counts
	Changes    string // from when on a change is in force: "at once", "for new connections", ...
	Doc        string
}

// Settings are the node's. They are safe for many goroutines.
type Settings interface {
	// Settings lists them.
	Settings() []Setting
	// Set gives one another value until the next start. Errors are sentences for the
	// user; ErrNoSetting.
	Set(name, value string) error
}

// ErrNoSetting says that there is no setting of that name.
var ErrNoSetting = errors.New("there is no such setting")

// noSettings is for a server that was not told of any.
type noSettings struct{}

// Settings lists none.
func (noSettings) Settings() []Setting { return nil }

// Set finds none.
func (noSettings) Set(string, string) error { return ErrNoSetting }

var settingShape = shape[Setting]{
	{"name", func(s Setting) value { return str(s.Name) }},
	{"value", func(s Setting) value { return str(s.Value) }},
	{"configured", func(s Setting) value { return str(s.Configured) }},
	{"default", func(s Setting) value { return str(s.Default) }},
	{"form", func(s Setting) value { return str(s.Form) }},
	{"unit", func(s Setting) value { return strOrMissing(s.Unit) }},
	{"changes", func(s Setting) value { return str(s.Changes) }},
	{"description", func(s Setting) value { return str(s.Doc) }},
}

// listSettings answers GET /api/settings.
func listSettings(c *call) error { return items(c, settingShape, c.s.settings.Settings()) }

// setting answers GET /api/settings/{name}.
func setting(c *call) error {
	for _, s := range c.s.settings.Settings() {
		if s.Name == c.path("name") {
			return single(c, settingShape, s)
		}
	}
	return notFound()
}

// putSetting answers PUT /api/settings/{name}: {"value":"2GiB"}. A number, a switch or
// a list may be written as such.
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
		return badRequest("the value is neither a text nor a number, a switch or a list of these")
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
			c.audited("setting.put", "", name, "value="+s.Value) // as it is shown, which hides a secret
		}
	}
	return c.noContent()
}

// settingText writes a value as it would stand in a settings file.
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
