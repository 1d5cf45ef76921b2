package parse

import (
	"errors"
	"io/fs"

	"amqpd/internal/plumbing/spelling"
)

// PlainCause strips the operation and path from a file error, because the surrounding message already
// has them.
func PlainCause(err error) error {
	if p := (*fs.PathError)(nil); errors.As(err, &p) {
		return p.Err
	}
	return err
}

// Suggest ends the message about an unknown word: with a similar candidate after prefix if there is
// one, or else with otherwise.
func Suggest(prefix, word string, candidates []string, otherwise string) string {
	if near, found := spelling.Similar(word, candidates); found {
		return "did you mean " + prefix + near + "?"
	}
	return otherwise
}
