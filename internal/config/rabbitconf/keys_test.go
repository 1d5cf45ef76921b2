package rabbitconf

import (
	"strings"
	"testing"

	"amqpd/internal/rabbitmq"
)

// entries parses KEY=VALUE words.
func entries(text string) (found []rabbitmq.Entry) {
	for word := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(word, "=")
		found = append(found, rabbitmq.Entry{Key: key, Value: value})
	}
	return found
}

func TestConversions(t *testing.T) {
	const unset = "(unset)"
	for _, row := range []struct {
		convert    func([]rabbitmq.Entry) (string, bool)
		keys, want string
	}{
		{Listeners, "l.1=5672 l.2=::1:5673 l.3=[::1]:5674", ":5672,[::1]:5673,[::1]:5674"},
		{Listeners, "l.1=5672 l=none", ""},
		{ListenersOrNone, "l=none", "none"},
		{Web(false), "management.tcp.ip=127.0.0.1", "127.0.0.1:15672"},
		{Web(false), "management.ssl.port=443", ""},
		{Web(true), "management.tcp.port=80", unset},
		{Web(true), "management.listener.port=443 management.listener.ssl=true", ":443"},
		{Chosen, "users.a=true users.b=false", "a"},
		{Chosen, "users.guest=false", "none"},
		{Each(Milliseconds), "timeout=1500", "1500ms"},
		{Each(Milliseconds), "timeout=infinity", "0"},
		{Each(Longest), "timeout=infinity", "1h"},
		{Each(Level), "level=warning", "warn"},
		{MemoryLimitOf, "m.absolute=2Gi", "2GiB"},
		{MemoryLimitOf, "m.absolute=2GB", "2GB"},
		{MemoryLimitOf, "m.relative=40%", "0.4"},
		{MemoryLimitOf, "m.relative=1.5", "1"},
		{DiskSpace, "d.relative=1.5 " + TotalMemoryKey + "=1000", "1500"},
		{DiskSpace, TotalMemoryKey + "=1000", unset},
		{LogFile, "log.file=a.log log.dir=/logs", "/logs/a.log"},
		{LogFile, "log.file=a.log log.console=true", ""},
		{LogFile, "log.dir=/logs", "/logs/" + NodeLog},
		{LogFile, "log.dir=/logs log.console=true", ""},
		{LogFile, "log.dir=/logs log.file=-", ""},
		{DefinitionsOf, "load_definitions=/d.json", "/d.json"},
		{DefinitionsOf, "definitions.import_backend=local_filesystem", unset},
		{TagsOf, "tags.region=eu", `{"region":"eu"}`},
	} {
		got, set := row.convert(entries(row.keys))
		if !set {
			got = unset
		}
		if got != row.want {
			t.Errorf("%s: got %q, want %q", row.keys, got, row.want)
		}
	}
}
