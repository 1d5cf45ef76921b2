package cli

import (
	"os"
	"strings"

	"amqpd/internal/definitions/topology"
)

// readSecret returns the value of an argument that may hold a secret. Other users of a machine can see a command line, so the
// value may be @FILE, or have ${NAME} for an environment variable, as in a file of amqpd apply. what names the argument.
func readSecret(what, typed string) (string, error) {
	value, err := topology.Expand(typed, os.Getenv)
	if file, isFile := strings.CutPrefix(typed, "@"); isFile {
		var content []byte
		content, err = os.ReadFile(file)
		value = strings.TrimSpace(string(content))
	}
	switch {
	case err != nil:
		return "", usageError("%s: %v", what, err)
	case value == "": // a missing secret must not turn its protection off
		return "", usageError("%s is empty", what)
	}
	return value, nil
}
