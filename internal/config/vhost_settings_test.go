package config

import (
	"strings"
	"testing"
)

func TestVhostDefaults_Mistakes(t *testing.T) {
	for text, want := range map[string]string{
		"default_users.a.password = hidden\ndefault_users.a.read = (":                          "has the pattern (",
		"default_users.a.password = encrypted:hidden":                                          "encrypted",
		"default_policies.operator.p.expires = soon":                                           "invalid policy p",
		"default_policies.operator.p.max_length_bytes = much":                                  "invalid policy p",
		"default_policies.operator.p.max_length = 1\ndefault_policies.operator.p.apply_to = x": "invalid policy p",
	} {
		if _, err := load(t, "r.conf", text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v; want %s", text, err, want)
		}
	}
	c, err := load(t, "r.conf", "default_users.a.password = short", "--password-min-length", "8")
	if err != nil || c.check() == nil {
		t.Errorf("a weak password is accepted, or: %v", err)
	}
}
