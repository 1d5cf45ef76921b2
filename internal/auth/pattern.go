package auth

import (
	"cmp"
	"regexp"
	"strings"

	"amqpd/internal/policy"
)

// verdicts holds the results of policy.CheckPattern, because a list of permissions shows for each row whether its patterns are valid.
var verdicts memo[verdict]

type verdict struct{ err error }

// CheckPatterns returns a *policy.PatternError for the first pattern that does not compile, or nil if
// all do. The error is shared and must not be changed.
func CheckPatterns(patterns ...string) error {
	for _, pattern := range patterns {
		if v := verdicts.get(pattern, checkPattern); v.err != nil {
			return v.err
		}
	}
	return nil
}

func checkPattern(text string) (v verdict, bytes int) { return verdict{policy.CheckPattern(text)}, 0 }

// patternCache caches compiled regular expressions by their source. It holds no decisions, so a change of permissions does not
// concern it. The zero value is ready to use.
type patternCache struct {
	patterns  memo[*policy.Pattern]  // nil for a text that does not compile
	templates memo[*policy.Template] // nil for a text that must be expanded
}

// compiledBytes estimates the memory of a compiled pattern with the given number of instructions.
func compiledBytes(size int) int { return 256 + 48*size }

// match reports whether name matches pattern. An empty pattern matches only the empty name, and an
// invalid pattern matches nothing.
func (c *patternCache) match(pattern, name string) bool {
	switch pattern {
	case "":
		return name == ""
	case ".*":
		return true
	}
	compiled := c.patterns.get(pattern, compilePattern)
	return compiled != nil && compiled.MatchString(name)
}

func compilePattern(text string) (compiled *policy.Pattern, bytes int) {
	compiled, err := policy.CompilePattern(text)
	if err != nil {
		return nil, 0
	}
	return compiled, compiledBytes(compiled.Size())
}

// The variables of a topic permission.
const (
	userVariable   = "{username}"
	vhostVariable  = "{vhost}"
	clientVariable = "{client_id}"
)

// matchTopic is match for the pattern of a topic permission, with its variables replaced as by expand. All clients share one
// template, so neither a connection nor a check compiles anything. Only a pattern that no template can stand for is expanded.
func (c *patternCache) matchTopic(pattern, user, vhost, clientID, key string) bool {
	if !strings.Contains(pattern, "{") {
		return c.match(pattern, key)
	}
	if template := c.templates.get(pattern, compileTemplate); template != nil {
		if matches, ok := template.Match(key, user, vhost, cmp.Or(clientID, clientVariable)); ok {
			return matches
		}
	}
	return c.match(expand(pattern, user, vhost, clientID), key)
}

func compileTemplate(text string) (compiled *policy.Template, bytes int) {
	compiled = policy.CompileTemplate(text, userVariable, vhostVariable, clientVariable)
	if compiled == nil {
		return nil, 0
	}
	return compiled, compiledBytes(compiled.Size())
}

// expand substitutes {username}, {vhost} and, for a client that has one, {client_id} in a topic
// permission. Unlike RabbitMQ, it escapes the names, so a user called ".*" gains no extra access.
func expand(pattern, user, vhost, clientID string) string {
	names := []string{userVariable, regexp.QuoteMeta(user), vhostVariable, regexp.QuoteMeta(vhost)}
	if clientID != "" {
		names = append(names, clientVariable, regexp.QuoteMeta(clientID))
	}
	return strings.NewReplacer(names...).Replace(pattern)
}
