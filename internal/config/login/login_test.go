package login

import (
	"slices"
	"strings"
	"testing"

	"amqpd/internal/rabbitmq"
)

// entries parses KEY=VALUE words.
func entries(text string) (found []rabbitmq.Entry) {
	for word := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(word, "=")
		found = append(found, rabbitmq.Entry{Key: key, Value: value})
	}
	return found
}

func TestChainOf(t *testing.T) {
	for keys, want := range map[string]string{
		"b.1=rabbit_auth_backend_internal":   "internal",
		"b.10=http b.2=oauth":                "oauth2,http",
		"b.1.authn=ldap b.1.authz=internal":  "ldap+internal",
		"b.1.authz=ldap":                     "ldap",
		"b.1=internal b.2=unknown b.3=http":  "internal",
		"b.1.authn=ldap b.1.authz=http,ldap": "ldap+http and ldap",
	} {
		if got := ChainOf(entries(keys), "b"); got != want {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}

func TestParseChain(t *testing.T) {
	for text, want := range map[string][]Step{
		"internal":            {{"internal", "internal"}},
		"oauth,ldap+internal": {{"oauth2", "oauth2"}, {"ldap", "internal"}},
		"internal,unknown":    nil,
		"ldap+http and ldap":  nil,
		"+internal":           nil,
	} {
		if got, err := ParseChain(text); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: got %v, %v, want %v", text, got, err, want)
		}
	}
}

func TestCensorOptions(t *testing.T) {
	known := func(name string) bool { return name != "mistyped" }
	for text, shown := range map[string]bool{
		`{"servers.1": "value"}`:        true,
		`{"signing_keys.a": "/value"}`:  true,
		`{"signing_keys.a": "value"}`:   false,
		`{"bind.password": "value"}`:    false,
		`{"client_secret": "value"}`:    false,
		`{"mistyped": "value"}`:         false,
		`{"path": "http://u:value@h/"}`: false,
		`{"servers.1": "value"`:         false,
	} {
		if got := CensorOptions(text, known); strings.Contains(got, "value") != shown {
			t.Errorf("%s is shown as %s", text, got)
		}
	}
}
