package rabbitmq

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// reference is $(NAME) in a value of rabbitmq.conf.
var reference = regexp.MustCompile(`\$\([^()]*\)`)

// Substituted returns c with each $(NAME) in a rabbitmq.conf value replaced by the value of that key
// or, failing that, of that environment variable. An unknown name is an error, as in RabbitMQ. The
// content of a variable or file is not expanded further.
func (c Conf) Substituted(variable func(name string) (string, bool)) (Conf, error) {
	next := slices.Clone(c)
	for i, e := range c {
		value, err := c.substitute(e, variable, nil)
		if err != nil {
			return nil, fmt.Errorf("%s: %s %w", e.Place, e.Key, err)
		}
		next[i].Value = value
	}
	return next, nil
}

// substitute expands one value. through lists the keys being expanded, to detect cycles.
func (c Conf) substitute(e Entry, variable func(string) (string, bool), through []string) (value string, err error) {
	if e.Terms || e.literal {
		return e.Value, nil
	}
	if slices.Contains(through, e.Key) {
		return "", fmt.Errorf("refers to itself through $(%s)", strings.Join(append(through[1:], e.Key), "), $("))
	}
	value = reference.ReplaceAllStringFunc(e.Value, func(text string) string {
		if err != nil {
			return ""
		}
		name := strings.TrimSpace(text[2 : len(text)-1])
		if i := slices.IndexFunc(c, func(other Entry) bool { return other.Key == name }); i >= 0 {
			text, err = c.substitute(c[i], variable, append(slices.Clone(through), e.Key))
			return text
		}
		text, set := variable(name)
		if !set {
			err = fmt.Errorf("has $(%s), and no key or environment variable has that name", name)
		}
		return text
	})
	return value, err
}
