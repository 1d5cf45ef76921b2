package config

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/viper"

	"amqpd/internal/config/login"
	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
	"amqpd/internal/plumbing/spelling"
	"amqpd/internal/rabbitmq"
	"amqpd/internal/rabbitmq/plugins"
)

// Input is what settings are read from, apart from the files that it names.
type Input struct {
	Flags    map[string]string // by key, or FileFlag
	Defaults map[string]string // likewise; they replace those of the table
	Env      rabbitconf.Environment
	// Listen, if set, replaces the usual address of a protocol that is switched on without one.
	Listen string
}

// sources holds everything that settings are read from. The first source with a value wins: flag,
// AMQPD_ variable, RabbitMQ's variables and files, settings file, its list of plugins.
type sources struct {
	Input
	rabbitmq.Conf
	file string       // path of the settings file, or ""
	own  *viper.Viper // the contents of that file
	list pluginList

	rabbitFiles bool                    // RabbitMQ's files are read
	implied     map[string]impliedValue // see implyDefaults
	unrecorded  bool                    // the data directory is new, and gets RabbitMQ's defaults
}

// openSources reads all sources. --config may name a settings file, a RabbitMQ configuration file, or
// a directory of RabbitMQ's files.
func openSources(in Input) (*sources, error) {
	known := append(keysOf(settings), FileFlag)
	for _, key := range slices.Sorted(maps.Keys(in.Flags)) {
		if !slices.Contains(known, key) {
			return nil, fmt.Errorf("there is no setting %s; %s", key, parse.Suggest("", key, known, "amqpd help serve lists them"))
		}
	}
	s := &sources{Input: in, own: viper.New()}
	path, asked := in.Flags[FileFlag]
	usual := ""
	if !asked {
		path = in.Defaults[FileFlag]
		named := cmp.Or(s.Env[variable(FileFlag)], s.Env["RABBITMQ_CONFIG_FILE"])
		if named != "" && s.Env[variable(FileFlag)] == "" {
			usual = path // RabbitMQ's variable moves only the main file
		}
		path, asked = cmp.Or(named, path), named != ""
	}
	var err error
	if slices.Contains([]string{".yaml", ".yml", ".toml"}, strings.ToLower(filepath.Ext(path))) {
		if s.own, err = readSettingsFile(path); err != nil {
			return nil, err
		}
		if s.list, err = readPluginList(path); err != nil {
			return nil, err
		}
		s.file, path = path, ""
	}
	s.Conf, err = s.Env.Read(path, usual, asked)
	if err != nil {
		return nil, err
	}
	s.rabbitFiles = path != ""
	return s, s.implyDefaults()
}

// value returns the value of a RabbitMQ key, or "" if it is not set.
func (s *sources) value(key string) string { return rabbitconf.ValueOf(s.Find([]string{key}), key) }

// find returns a setting's text and its source, worded as the subject of an error message. An empty
// environment variable counts as not set.
func (s *sources) find(row setting) (text, place string, err error) {
	if text, given := s.Flags[row.key]; given {
		return text, "--" + row.key, nil
	}
	if text := s.Env[variable(row.key)]; text != "" {
		return text, variable(row.key), nil
	}
	if text, from, is := row.rabbit.find(s.Conf); is && !slices.ContainsFunc(listenersOf[row.key], s.setHere) {
		return text, s.Env.PlaceOf(from), nil
	}
	if value := s.own.Get(row.key); value != nil {
		place = row.key + " in " + s.file
		if text, err = textOf(value); err != nil {
			err = fmt.Errorf("%s %w", place, err)
		}
		return text, place, err
	}
	if text, listed := s.list.values[row.key]; listed {
		return text, s.list.path, nil
	}
	implied, isImplied := s.implied[row.key]
	if isImplied {
		return implied.text, implied.place, nil
	}
	if text, replaced := s.Defaults[row.key]; replaced {
		return text, byDefault, nil
	}
	return row.def, byDefault, nil
}

// listenersOf lists the address settings that belong to each plugin's switch. Setting one of them
// through amqpd's own sources opens it, regardless of RabbitMQ's plugin list.
var listenersOf = map[string][]string{"management": {"http-listen", "https-listen"}, "prometheus": {"metrics-listen", "metrics-tls-listen"}}

// setHere reports whether a flag, an AMQPD_ variable or the settings file sets a key.
func (s *sources) setHere(key string) bool {
	return s.Flags[key] != "" || s.Env[variable(key)] != "" || s.own.GetString(key) != ""
}

// byDefault is the source of a setting that is not set.
const byDefault = "default"

// unused lists the keys that no setting uses. A key that restricts access is an error, and so is one
// that is unknown.
func (s *sources) unused() ([]rabbitconf.UnusedKey, error) {
	var idle []rabbitconf.UnusedKey
	for _, e := range s.Conf {
		why, err := s.withoutEffect(e)
		if err != nil {
			return nil, err
		}
		if why != "" {
			idle = append(idle, rabbitconf.UnusedKey{Key: e.Key, Place: e.Place, Why: why})
		}
	}
	return idle, nil
}

// withoutEffect returns why an entry has no effect, or "" if it has one.
func (s *sources) withoutEffect(e rabbitmq.Entry) (why string, err error) {
	plugin, isPlugin := strings.CutPrefix(e.Key, rabbitmq.PluginKey)
	taken := !isPlugin && slices.ContainsFunc(settings, func(row setting) bool { return row.rabbit.has(e.Key) })
	if e.Key == rabbitconf.ValidatorKey {
		taken = slices.Contains(rabbitconf.Validators, e.Value)
	}
	if why, refused := s.Refuses(e); refused && !taken {
		return "", fmt.Errorf("%s: %s restricts access and cannot be obeyed: %s", e.Place, e.Key, why)
	}
	if taken && verifyKey.MatchString(e.Key) && e.Value != "verify_peer" && e.Value != "verify_none" {
		return "", fmt.Errorf("%s: %s is neither verify_peer nor verify_none", e.Place, e.Key)
	}
	if plugin == "rabbitmq_peer_discovery_k8s" || plugin == "rabbitmq_peer_discovery_common" {
		return "", nil // pods find each other without these plugins
	}
	if isPlugin {
		why, _ = plugins.Lacks(plugin)
		return why, nil
	}
	if why, is := e.NotHere(); is {
		return why, nil
	}
	why, known := rabbitmq.Known(e.Key)
	switch {
	case e.Key == rabbitconf.BackendKey && !e.AsHere():
		return rabbitconf.NoSearch, nil
	case taken && strings.Contains(e.Key, "auth_backends.") && !login.KnownBackend(e.Value):
		return noSuchBackend, nil
	case rabbitconf.LacksCookie(e, s.Conf):
		return rabbitconf.NoCookie, nil
	case rabbitconf.HiddenByConsole(e, s.Conf):
		return rabbitconf.ConsoleOnly, nil
	case taken, e.AsHere(), slices.Contains([]string{rabbitconf.PluginsFileKey, rabbitconf.PIDFileKey, rabbitconf.KeepPIDFileKey}, e.Key):
		return "", nil
	case !known && !e.Terms:
		return "", fmt.Errorf("%s: amqpd does not know the key %s; %s", e.Place, e.Key, parse.Suggest("", e.Key, keysLike(e.Key), unknownKeyAdvice))
	}
	if meant, near := misspelledRestriction(e.Key); near && why != rabbitmq.NotInBackend { // that stops only a node that uses the backend
		return "", fmt.Errorf("%s: amqpd does not know the key %s; did you mean %s, which restricts access?", e.Place, e.Key, meant)
	}
	return cmp.Or(why, "amqpd does not know it"), nil
}

// unknownKeyAdvice must not simply advise removal, because the key may be a restriction that amqpd has not heard of.
const unknownKeyAdvice = "it may be misspelt, or belong to a plugin or a later RabbitMQ; check that it restricts no access before you leave it out"

// has reports whether the setting uses key.
func (t rabbitKeys) has(key string) bool {
	return slices.ContainsFunc(strings.Fields(t.keys), func(p string) bool { return rabbitmq.Match(p, key) })
}

// keysLike lists the candidates for a mistyped key. The names that a pattern leaves to the user are filled in
// from that. A pattern for a whole group gives none, since it does not say which keys exist.
func keysLike(mistyped string) []string {
	const maxTypos = 3
	patterns := rabbitmq.Keys()
	for _, row := range settings {
		patterns = append(patterns, strings.Fields(row.rabbit.keys)...)
	}
	parts := strings.Split(mistyped, ".")
	var keys []string
	for _, p := range patterns {
		names := strings.Split(p, ".")
		for i, name := range names {
			if strings.HasPrefix(name, "$") && i < len(parts) {
				names[i] = parts[i]
			}
		}
		key := strings.Join(names, ".")
		if !strings.ContainsAny(key, "*$") && spelling.Edits(key, mistyped) <= maxTypos {
			keys = append(keys, key)
		}
	}
	return keys
}

// rabbitKeys lists the keys of RabbitMQ's configuration that supply a setting.
type rabbitKeys struct {
	keys string // space-separated patterns for rabbitmq.Match
	// text builds the setting's value from the entries found, which are in the order of keys. It
	// returns false if they do not set it. If text is nil, the first value is used.
	text func(found []rabbitmq.Entry) (string, bool)
}

// find returns the setting's value in c, and the entry that it comes from.
func (t rabbitKeys) find(c rabbitmq.Conf) (text string, from rabbitmq.Entry, is bool) {
	found := c.Find(strings.Fields(t.keys))
	if len(found) == 0 {
		return "", from, false
	}
	if text, is = found[0].Value, true; t.text != nil {
		text, is = t.text(found)
	}
	return text, found[0], is
}
