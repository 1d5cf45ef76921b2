package rabbitmq

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// reference is $(NAME) in a value of rabbitmq.conf.
var reference = regexp.MustCompile(`\$\([^()]*\)`)

// Substituted gives c with each $(NAME) in a value of rabbitmq.conf replaced by the value of
// the key of that name or, without such a key, of the environment variable. A name that is
// neither is an error, as in RabbitMQ. What a variable or a file holds is taken as it is.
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

// substitute expands one value. through are the keys that have led to it.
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
