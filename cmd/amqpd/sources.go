package main

import (
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"amqpd/ctl"
	"amqpd/rabbitmq"
)

// sources are all places that settings are read from. The first one that has a value
// decides: flag, AMQPD_ variable, RabbitMQ's variables and files, settings file.
type sources struct {
	flags *pflag.FlagSet
	rabbitmq.Conf
	file string       // path of the settings file, "" without one
	own  *viper.Viper // what is in it
}

// openSources reads what there is. The file that --config names is a settings file or one
// of RabbitMQ's, or a folder of those.
func openSources(flags *pflag.FlagSet) (*sources, error) {
	s := &sources{flags: flags, own: viper.New()}
	flag := flags.Lookup(fileFlag)
	path, asked, usual := flag.Value.String(), flag.Changed, ""
	if !asked {
		named := firstOf(os.Getenv(variable(fileFlag)), os.Getenv("RABBITMQ_CONFIG_FILE"))
		if named != "" && os.Getenv(variable(fileFlag)) == "" {
			usual = path // RabbitMQ's variable moves one file, and the others stay
		}
		path, asked = firstOf(named, path), named != ""
	}
	var err error
	variables := os.Getenv
	switch ext := filepath.Ext(path); {
	case path == "":
	case slices.Contains([]string{".yaml", ".yml", ".toml"}, ext):
		s.own, err = readSettingsFile(path)
		s.file = path
	default:
		s.Conf, variables, err = rabbitFiles(path, usual, asked)
	}
	if err != nil {
		return nil, err
	}
	if s.Conf, err = withVariables(s.Conf, variables); err != nil {
		return nil, err
	}
	s.Conf = s.With(cookieFile(s.Conf))
	return s, nil
}

// value is the value of one of RabbitMQ's keys, "" if it is not set.
func (s *sources) value(key string) string { return valueOf(s.Find([]string{key}), key) }

// firstOf gives the first text that is not empty.
func firstOf(texts ...string) string {
	for _, text := range texts {
		if text != "" {
			return text
		}
	}
	return ""
}

// find gives a setting's text and where it stands, as an error's subject. An environment
// variable that is set but empty counts as not set.
func (s *sources) find(row setting) (text, place string, err error) {
	if s.flags.Changed(row.key) {
		return s.flags.Lookup(row.key).Value.String(), "--" + row.key, nil
	}
	if text := os.Getenv(variable(row.key)); text != "" {
		return text, variable(row.key), nil
	}
	if text, from, is := row.rabbit.find(s.Conf); is && !slices.ContainsFunc(listenersOf[row.key], s.setHere) {
		return text, placeOf(from), nil
	}
	if value := s.own.Get(row.key); value != nil {
		place = row.key + " in " + s.file
		if text, err = textOf(value); err != nil {
			err = fmt.Errorf("%s %w", place, err)
		}
		return text, place, err
	}
	return s.flags.Lookup(row.key).Value.String(), byDefault, nil
}

// listenersOf are the addresses that belong to a plugin's switch. Whoever names one in amqpd's
// own way wants it open, whatever RabbitMQ's list of plugins says.
var listenersOf = map[string][]string{"management": {"http-listen", "https-listen"}, "prometheus": {"metrics-listen", "metrics-tls-listen"}}

// setHere tells whether a flag, an AMQPD_ variable or the settings file gives a setting a value.
func (s *sources) setHere(key string) bool {
	return s.flags.Changed(key) && s.flags.Lookup(key).Value.String() != "" || os.Getenv(variable(key)) != "" || s.own.GetString(key) != ""
}

// byDefault is the place of what nobody has set.
const byDefault = "default"

// idleKey is a key of RabbitMQ's configuration that has no effect here.
type idleKey struct{ key, place, why string }

// byReason gives the keys that have the same reason, in the order of the first of them.
func byReason(idle []idleKey) iter.Seq2[string, []string] {
	return func(yield func(string, []string) bool) {
		keys := map[string][]string{}
		var reasons []string
		for _, k := range idle {
			if keys[k.why] == nil {
				reasons = append(reasons, k.why)
			}
			keys[k.why] = append(keys[k.why], k.key)
		}
		for _, why := range reasons {
			if !yield(why, keys[why]) {
				return
			}
		}
	}
}

// idle lists the keys that no setting takes. One that restricts access is an error, and so is
// one that RabbitMQ does not have either.
func (s *sources) idle() ([]idleKey, error) {
	var idle []idleKey
	for _, e := range s.Conf {
		why, err := s.withoutEffect(e)
		if err != nil {
			return nil, err
		}
		if why != "" {
			idle = append(idle, idleKey{e.Key, e.Place, why})
		}
	}
	return idle, nil
}

// withoutEffect says why an entry has no effect, "" if it is obeyed.
func (s *sources) withoutEffect(e rabbitmq.Entry) (why string, err error) {
	plugin, isPlugin := strings.CutPrefix(e.Key, rabbitmq.PluginKey)
	taken := !isPlugin && slices.ContainsFunc(settings, func(row setting) bool { return row.rabbit.has(e.Key) })
	if e.Key == validatorKey {
		taken = slices.Contains(validators, e.Value)
	}
	if why, refused := s.Refuses(e); refused && !taken {
		return "", fmt.Errorf("%s: %s restricts access and cannot be obeyed: %s", e.Place, e.Key, why)
	}
	if plugin == "rabbitmq_peer_discovery_k8s" || plugin == "rabbitmq_peer_discovery_common" {
		return "", nil // pods find each other without them
	}
	if isPlugin {
		why, _ = ctl.Lacks(plugin)
		return why, nil
	}
	if why, is := e.NotHere(); is {
		return why, nil
	}
	why, known := rabbitmq.Known(e.Key)
	switch {
	case e.Key == backendKey && !e.AsHere():
		return noSearch, nil
	case lacksCookie(e, s.Conf):
		return noCookie, nil
	case taken, e.AsHere(), e.Key == pluginsFileKey:
		return "", nil
	case !known && !e.Terms:
		return "", fmt.Errorf("%s: neither RabbitMQ nor amqpd has a key %s; did you mean %s?", e.Place, e.Key, nearest(e.Key, keysLike(e.Key)))
	}
	return firstOf(why, "amqpd does not know it"), nil
}

// has tells whether the setting takes key.
func (t rabbitKeys) has(key string) bool {
	return slices.ContainsFunc(strings.Fields(t.keys), func(p string) bool { return rabbitmq.Match(p, key) })
}

// keysLike lists the keys that a mistyped one may mean. A part that stands for any name
// is taken from the mistyped key.
func keysLike(mistyped string) []string {
	patterns := rabbitmq.Keys()
	for _, row := range settings {
		patterns = append(patterns, strings.Fields(row.rabbit.keys)...)
	}
	parts := strings.Split(mistyped, ".")
	var keys []string
	for _, p := range patterns {
		names := strings.Split(p, ".")
		for i, name := range names {
			if (name == "*" || strings.HasPrefix(name, "$")) && i < len(parts) {
				names[i] = parts[i]
			}
		}
		keys = append(keys, strings.Join(names, "."))
	}
	return keys
}
