package auth

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"amqpd/internal/policy"
)

// Access is the kind of permission that an operation needs on a queue or exchange. amqp-behaviour §8
// lists it for each operation.
type Access uint8

// The kinds of access.
const (
	Configure Access = iota
	Write
	Read
)

var accessNames = [...]string{Configure: "configure", Write: "write", Read: "read"}

// String returns "configure", "write" or "read".
func (a Access) String() string {
	if int(a) >= len(accessNames) {
		return fmt.Sprintf("Access(%d)", uint8(a))
	}
	return accessNames[a]
}

// pattern returns the regular expression that governs access a.
func (p Permission) pattern(a Access) string {
	switch a {
	case Configure:
		return p.Configure
	case Write:
		return p.Write
	case Read:
		return p.Read
	}
	return ""
}

// Kind is the type of a resource, as it is named in error texts.
type Kind string

// The kinds of resources.
const (
	Exchange Kind = "exchange"
	Queue    Kind = "queue"
)

// defaultExchange is the name of the exchange "" in permission checks.
const defaultExchange = "amq.default"

// ErrAccessRefused is wrapped by every Refusal.
var ErrAccessRefused = errors.New("access refused")

// Refusal reports a missing permission. The reply code is 403 for resources and topics (amqp-behaviour
// §8) and 530 for a virtual host (§1.5).
type Refusal struct {
	Text string // reply text without the name of the reply code
}

// Error returns Text.
func (r *Refusal) Error() string { return r.Text }

// Unwrap returns ErrAccessRefused.
func (r *Refusal) Unwrap() error { return ErrAccessRefused }

func refuse(format string, args ...any) error {
	return &Refusal{Text: fmt.Sprintf(format, args...)}
}

// Authorizer checks permissions. It caches a bounded number of compiled regular expressions, but not
// decisions; see Cache for those. It is safe for concurrent use.
type Authorizer struct {
	directory Directory
	patterns  patternCache
}

// NewAuthorizer returns an Authorizer for the permissions in directory.
func NewAuthorizer(directory Directory) *Authorizer {
	return &Authorizer{directory: directory}
}

// AuthorizeVhost checks that a user may open a virtual host. Any permission for it is enough, even an
// empty one. The error is a *Refusal.
func (a *Authorizer) AuthorizeVhost(user, vhost string) error {
	if _, found := a.directory.Permission(user, vhost); !found {
		return refuse("access to vhost '%s' refused for user '%s'", vhost, user)
	}
	return nil
}

// Authorize checks that a user may access a queue or exchange, which need not exist. The error is a
// *Refusal.
func (a *Authorizer) Authorize(user, vhost string, access Access, kind Kind, name string) error {
	if kind == Exchange && name == "" {
		name = defaultExchange
	}
	permission, found := a.directory.Permission(user, vhost)
	if !found || !a.patterns.match(permission.pattern(access), name) {
		return refuse("access to %s '%s' in vhost '%s' refused for user '%s'", kind, name, vhost, user)
	}
	return nil
}

// authorizeTopic checks that a user may publish (Write) or bind (Read) with a routing key on a topic
// exchange. Call it only for topic exchanges, after Authorize. If the user has no topic permission for
// the exchange, every key is allowed. The error is a *Refusal.
func (a *Authorizer) authorizeTopic(user, vhost, clientID string, access Access, exchange, key string) error {
	for _, row := range a.directory.TopicPermissions(user, vhost) {
		if row.Exchange != exchange {
			continue
		}
		pattern := row.Write
		if access == Read {
			pattern = row.Read
		}
		if a.patterns.match(expand(pattern, user, vhost, clientID), key) {
			continue
		}
		return refuse("access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s'",
			key, exchange, vhost, user)
	}
	return nil
}

// expand substitutes {username}, {vhost} and, for a client that has one, {client_id} in a topic
// permission. Unlike RabbitMQ, it escapes the names, so a user called ".*" gains no extra access.
func expand(pattern, user, vhost, clientID string) string {
	if !strings.Contains(pattern, "{") {
		return pattern
	}
	names := []string{"{username}", regexp.QuoteMeta(user), "{vhost}", regexp.QuoteMeta(vhost)}
	if clientID != "" {
		names = append(names, "{client_id}", regexp.QuoteMeta(clientID))
	}
	return strings.NewReplacer(names...).Replace(pattern)
}

// CheckPatterns returns a *policy.PatternError for the first pattern that does not compile, or nil if
// all do.
func CheckPatterns(patterns ...string) error {
	for _, pattern := range patterns {
		if err := policy.CheckPattern(pattern); err != nil {
			return err
		}
	}
	return nil
}

// maxPatterns limits the number of cached regular expressions, and maxPatternSizes their total size in
// instructions of about 40 bytes. The cache is cleared when it reaches either limit.
const (
	maxPatterns     = 4096
	maxPatternSizes = 64 * policy.MaxPattern
)

// patternCache caches compiled regular expressions by their source. The zero value is ready to use.
type patternCache struct {
	mu       sync.RWMutex
	patterns map[string]*policy.Pattern // nil for a pattern that does not compile
	sizes    int                        // total size of all patterns
}

// match reports whether name matches pattern. An empty pattern matches only the empty name, and an
// invalid pattern matches nothing.
func (c *patternCache) match(pattern, name string) bool {
	switch pattern {
	case "":
		return name == ""
	case ".*":
		return true
	}
	compiled := c.compiled(pattern)
	return compiled != nil && compiled.MatchString(name)
}

func (c *patternCache) compiled(pattern string) *policy.Pattern {
	c.mu.RLock()
	compiled, known := c.patterns[pattern]
	c.mu.RUnlock()
	if known {
		return compiled
	}
	compiled, err := policy.CompilePattern(pattern)
	if err != nil {
		compiled = nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.patterns == nil || len(c.patterns) >= maxPatterns || c.sizes >= maxPatternSizes {
		c.patterns, c.sizes = map[string]*policy.Pattern{}, 0
	}
	c.patterns[pattern] = compiled
	if compiled != nil {
		c.sizes += compiled.Size()
	}
	return compiled
}
