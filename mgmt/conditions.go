package mgmt

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

// A person decides on what a page showed some time ago. So a write can name what was seen, and the node refuses the write with
// 412 if that no longer holds:
//
//	GET    …?version=true       adds the field version to each object
//	PUT    If-Match: "VERSION"  only if the object is unchanged; the response has its new version as ETag
//	PUT    If-None-Match: *     only if the object does not exist
//	DELETE …?max-messages=N     only if that discards at most N messages
//
// A version is a hash of the object's settings, so all nodes agree on it and nothing is stored. The node checks after it has
// caught up with the cluster, and again just before it proposes the change. The check is no part of the replicated command, so
// it does not see a change that another node commits within those milliseconds.

// absent is the version of an object that does not exist.
const absent = ""

// versionOf returns the version of an object, or absent for a kind of object that has none.
func (c *call) versionOf(object any) string {
	var settings any
	switch o := object.(type) {
	case policy.Policy, *meta.Permission, *meta.Parameter:
		settings = o
	case *meta.TopicPermission: // the path of a write names all of a user's topic permissions in a virtual host
		settings = slices.Collect(c.view().TopicPermissions(o.User, o.Vhost))
	case *meta.User:
		settings = []any{o.PasswordHash, o.HashingAlgorithm, o.Tags}
	case *vhostRow: // it may show the node's default queue type, which is no setting of the virtual host
		return c.vhostVersionOf(o.Name)
	case *meta.Vhost:
		settings = []any{o.Birth, o.Description, o.Tags, o.DefaultQueueType, o.Tracing}
	case *queueRow:
		settings = []any{o.def.ID, []byte(o.def.Arguments.Canonical())}
	default:
		return absent
	}
	sum := sha256.Sum256([]byte(jsonText(settings)))
	return hex.EncodeToString(sum[:12])
}

// withVersion adds the field version to a shape, if the query asks for it.
func withVersion[T any](c *call, s jsonshape.Of[T]) jsonshape.Of[T] {
	if c.query("version") != "true" {
		return s
	}
	return slices.Concat(s, jsonshape.Of[T]{{"version", func(row T) value { return jsonshape.StringOrMissing(c.versionOf(row)) }}})
}

// versions maps the paths whose writes take a version to a function that returns the object's present one.
var versions = map[string]func(*call) string{
	"/api/policies/{vhost}/{name}":               userPolicies.version,
	"/api/operator-policies/{vhost}/{name}":      operatorPolicies.version,
	"/api/permissions/{vhost}/{user}":            permissionVersion,
	"/api/topic-permissions/{vhost}/{user}":      topicPermissionsVersion,
	"/api/parameters/{component}/{vhost}/{name}": parameterVersion,
	"/api/users/{user}":                          userVersion,
	"/api/vhosts/{vhost}":                        vhostVersion,
	"/api/queues/{vhost}/{queue}/arguments":      queueVersion,
	"/api/vhost-limits/{vhost}/{name}":           vhostLimitVersion,
	"/api/user-limits/{user}/{name}":             userLimitVersion,
}

func (s policyKind) version(c *call) string {
	if p, exists := s.one(c.view(), c.path("vhost"), c.path("name")); exists {
		return c.versionOf(*p)
	}
	return absent
}

func permissionVersion(c *call) string {
	if p, exists := c.view().Permission(c.path("user"), c.path("vhost")); exists {
		return c.versionOf(p)
	}
	return absent
}

func topicPermissionsVersion(c *call) string {
	for p := range c.view().TopicPermissions(c.path("user"), c.path("vhost")) {
		return c.versionOf(p)
	}
	return absent
}

func parameterVersion(c *call) string {
	if p, exists := c.findParameter(); exists {
		return c.versionOf(p)
	}
	return absent
}

func userVersion(c *call) string {
	if u, exists := c.view().User(c.path("user")); exists {
		return c.versionOf(u)
	}
	return absent
}

func vhostVersion(c *call) string { return c.vhostVersionOf(c.path("vhost")) }

func (c *call) vhostVersionOf(name string) string {
	if v, exists := c.view().Vhost(name); exists {
		return c.versionOf(v)
	}
	return absent
}

func queueVersion(c *call) string {
	if q, exists := c.view().Queue(c.path("vhost"), c.path("queue")); exists {
		return c.versionOf(&queueRow{def: q})
	}
	return absent
}

func vhostLimitVersion(c *call) string {
	if v, exists := c.view().Vhost(c.path("vhost")); exists {
		return limitVersion(v.Limits, c.path("name"))
	}
	return absent
}

func userLimitVersion(c *call) string {
	if u, exists := c.view().User(c.path("user")); exists {
		return limitVersion(u.Limits, c.path("name"))
	}
	return absent
}

// limitVersion returns the value of a limit, which serves as its version.
func limitVersion(limits []meta.Limit, name string) string {
	i := slices.IndexFunc(limits, func(l meta.Limit) bool { return l.Name == name })
	if i < 0 {
		return absent
	}
	return strconv.FormatInt(limits[i].Value, 10)
}

// preconditionFailed returns a 412 error.
func preconditionFailed(format string, args ...any) *apiError {
	return &apiError{http.StatusPreconditionFailed, "precondition_failed", str(fmt.Sprintf(format, args...))}
}

// checkConditions refuses a write whose version or count of messages is out of date.
func (c *call) checkConditions() error {
	if c.proxied() { // the first node has checked
		return nil
	}
	if err := c.checkVersion(); err != nil {
		return err
	}
	return c.checkLoss()
}

// checkVersion evaluates If-Match and If-None-Match.
func (c *call) checkVersion() error {
	seen, onlyNew := c.r.Header.Get("If-Match"), c.r.Header.Get("If-None-Match")
	if seen == "" && onlyNew == "" {
		return nil
	}
	version, takesVersion := versions[c.route.path]
	switch {
	case !takesVersion:
		return badRequest("This request takes neither If-Match nor If-None-Match.")
	case onlyNew != "" && onlyNew != "*":
		return badRequest("If-None-Match must be *.")
	}
	c.version = version
	present := version(c)
	switch {
	case onlyNew != "" && present != absent:
		return preconditionFailed("The object has been created meanwhile.")
	case seen == "":
		return nil
	case present == absent:
		return preconditionFailed("The object has been deleted meanwhile.")
	case seen != "*" && strings.Trim(seen, `"`) != present:
		return preconditionFailed("The object has been changed meanwhile.")
	}
	return nil
}

// ifUnchanged makes a change. If the request names a version, ifUnchanged checks that version again, because the request's
// body may have been slow to arrive. Of two such requests with the same version, only one gets past this check on a node.
func (c *call) ifUnchanged(change func() error) error {
	version := c.version
	if version == nil {
		return change()
	}
	c.s.versioned.Lock()
	defer c.s.versioned.Unlock()
	c.definitions = nil
	if err := c.checkVersion(); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	c.definitions, c.version = nil, nil // the request's further changes follow from this one
	if now := version(c); now != absent {
		c.w.Header().Set("ETag", `"`+now+`"`)
	}
	return nil
}
