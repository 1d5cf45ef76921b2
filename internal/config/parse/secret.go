package parse

import (
	"errors"
	"fmt"
	"strings"

	"amqpd/internal/plumbing/textfile"
)

// Secret parses a secret, or @ followed by the path of a file that contains it.
func Secret(text string) (string, error) {
	path, file := strings.CutPrefix(text, "@")
	if !file {
		return text, nil
	}
	text, err := secretFile(path)
	if err == nil && text == "" {
		err = errors.New("names an empty file")
	}
	return text, err
}

// Secrets parses a list of secrets, or @ followed by the path of a file with one per line. The file
// may be empty.
func Secrets(text string) (all []string, err error) {
	path, file := strings.CutPrefix(text, "@")
	if !file {
		return List(text), nil
	}
	text, err = secretFile(path)
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			all = append(all, line)
		}
	}
	return all, err
}

func secretFile(path string) (string, error) {
	b, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("names a file that cannot be read: %w", PlainCause(err))
	}
	return strings.TrimSpace(string(b)), nil
}
