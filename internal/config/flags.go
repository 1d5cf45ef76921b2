package config

import (
	"slices"

	"github.com/spf13/pflag"

	"amqpd/internal/config/rabbitconf"
)

// FileFlag is the flag that names the settings file. It is not in the settings table, because it
// cannot appear in the file itself.
const FileFlag = "config"

// flagText is a flag's value as the user wrote it. It is parsed later, so that an invalid value gets
// the same message from every source.
type flagText struct{ text, kind string }

// String implements pflag.Value.
func (f *flagText) String() string { return f.text }

// Set implements pflag.Value.
func (f *flagText) Set(text string) error { f.text = text; return nil }

// Type returns the placeholder that follows the flag in the help.
func (f *flagText) Type() string { return f.kind }

// AddFlags adds --config to fs, and a flag for each of the keys, or for every setting if there are none.
func AddFlags(fs *pflag.FlagSet, keys ...string) {
	fs.SortFlags = false
	fs.Var(&flagText{kind: "path"}, FileFlag, "YAML or TOML settings file, whose keys are the flag names without --; or RabbitMQ's rabbitmq.conf, or its directory")
	for _, s := range rowsOf(keys) {
		doc := s.doc
		if s.unit != "" {
			doc += " [" + s.unit + "]"
		}
		flag := fs.VarPF(&flagText{text: s.def, kind: s.kind}, s.key, "", doc)
		if s.kind == "switch" {
			flag.NoOptDefVal = "true"
		}
	}
}

// FromFlags returns the input of a command line whose flags AddFlags has added.
func FromFlags(fs *pflag.FlagSet) Input {
	in := Input{Flags: map[string]string{}, Defaults: map[string]string{}, Env: rabbitconf.ProcessEnvironment()}
	fs.VisitAll(func(f *pflag.Flag) {
		value, isSetting := f.Value.(*flagText)
		switch {
		case !isSetting:
		case f.Changed:
			in.Flags[f.Name] = value.text
		default:
			in.Defaults[f.Name] = value.text
		}
	})
	return in
}

// IsSecret reports whether the value of the setting with this key may hold a secret.
func IsSecret(key string) bool {
	return slices.ContainsFunc(settings, func(s setting) bool { return s.key == key && s.secret })
}
