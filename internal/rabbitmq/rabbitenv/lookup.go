package rabbitenv

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"amqpd/internal/plumbing/textfile"
)

// FileVariable names the script, which is otherwise FileName in the directory of RabbitMQ's configuration.
const (
	FileVariable = "RABBITMQ_CONF_ENV_FILE"
	FileName     = "rabbitmq-env.conf"
)

const prefix = "RABBITMQ_"

// ServerArguments lists the variables that hold the server's Erlang arguments. Later ones take precedence.
var ServerArguments = []string{
	"ERL_AFLAGS", "RABBITMQ_SERVER_ERL_ARGS", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS", "RABBITMQ_SERVER_START_ARGS", "ERL_FLAGS", "ERL_ZFLAGS",
}

// Lookup returns the value of a variable, or "".
type Lookup func(name string) string

// OrFile is like the lookup itself, but for an unset variable it reads the file that the variable NAME_FILE names, as container
// images do. from is the variable that was used.
func (get Lookup) OrFile(name string) (value, from string, err error) {
	path := get(name + "_FILE")
	if get(name) != "" || path == "" {
		return get(name), name, nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return "", "", fmt.Errorf("%s_FILE: %w", name, unreadable(path, err))
	}
	return strings.TrimRight(string(text), "\r\n"), name + "_FILE", nil
}

// Below returns a lookup in which the environment takes precedence over the script.
func (s Script) Below(env Lookup) Lookup {
	return func(name string) string {
		if slices.Contains(ServerArguments, name) { // RabbitMQ may use either, so keep both
			return strings.TrimSpace(s[prefixed(name)] + " " + env(name))
		}
		return cmp.Or(env(name), s[prefixed(name)])
	}
}

func prefixed(name string) string { return prefix + strings.TrimPrefix(name, prefix) }

// unreadable returns the error for a file that cannot be read, with the file's path only once.
func unreadable(path string, err error) error {
	if p := (*fs.PathError)(nil); errors.As(err, &p) {
		err = p.Err
	}
	return fmt.Errorf("cannot read %s: %w", path, err)
}
