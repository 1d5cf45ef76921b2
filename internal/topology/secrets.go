package topology

import (
	"net/url"
	"regexp"
	"strings"
)

// mask stands for a password in an export and in a plan. In a file, it means the password that the broker has.
const mask = "********"

var (
	variable = regexp.MustCompile(`\$\{(\w+)\}(@?)`)
	// A URI can have a password after its user, and one for the client's key in its query.
	uriPassword   = regexp.MustCompile(`(://[^:/@\s]*:)\S+@`)
	queryPassword = regexp.MustCompile(`([?&]password=)[^&]+`)
)

// expandSecrets replaces ${NAME} with an environment variable in the password of a user, and in the value of a parameter.
// Elsewhere, such text can be part of a pattern or a routing key.
func (o Object) expandSecrets(lookupEnv func(string) (string, bool)) (err error) {
	expand := func(value any) any {
		s, isText := value.(string)
		if !isText {
			return value
		}
		return variable.ReplaceAllStringFunc(s, func(match string) string {
			parts := variable.FindStringSubmatch(match)
			secret, _ := lookupEnv(parts[1])
			if secret == "" { // a CI system turns a missing secret into an empty variable
				err = o.Errorf("the environment variable %s is empty or not set", parts[1])
			}
			if parts[2] == "@" && strings.Contains(s, "://") {
				secret = strings.ReplaceAll(url.QueryEscape(secret), "+", "%20")
			}
			return secret + parts[2]
		})
	}
	if password, has := o.Fields["password"]; has {
		o.Fields["password"] = expand(password)
	}
	if o.Section == Parameters && !o.NeedsAdministrator() {
		o.Fields["value"] = mapLeaves(o.Fields["value"], expand)
	}
	return err
}

// masked returns a value without the passwords in its URIs.
func masked(value any) any {
	return mapLeaves(value, func(leaf any) any {
		s, isText := leaf.(string)
		if !isText || !strings.Contains(s, "://") {
			return leaf
		}
		return uriPassword.ReplaceAllString(queryPassword.ReplaceAllString(s, "${1}"+mask), "${1}"+mask+"@")
	})
}

// unmasked returns a parameter of a file with the passwords of the stored one. A URI gets its password back only if nothing
// else in it has changed, so that no password is sent to another host.
func unmasked(wanted, stored Object) (_ Object, err error) {
	storedValue := stored.Fields["value"]
	if encode(wanted.Fields["value"]) == encode(masked(storedValue)) {
		return wanted.with("value", storedValue), nil
	}
	originals := map[any][]any{}
	mapLeaves(storedValue, func(leaf any) any {
		originals[masked(leaf)] = append(originals[masked(leaf)], leaf)
		return leaf
	})
	value := mapLeaves(wanted.Fields["value"], func(leaf any) any {
		if !strings.Contains(text(leaf), mask) {
			return leaf
		}
		found := originals[leaf]
		if len(found) == 0 || found[0] != found[len(found)-1] {
			err = wanted.Errorf("the broker has no password for %s; replace %s with ${NAME}, and set that environment variable", leaf, mask)
			return leaf
		}
		return found[0]
	})
	return wanted.with("value", value), err
}
