package main

import (
	"strings"
	"testing"
)

func TestRun_RefusesAFlagAsTheValueOfAFlag(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for line, isRefused := range map[string]bool{
		"standby close --yes --reason --dry-run":         true,
		"standby close --yes --reason --dry-run=true":    true,
		"standby close --reason -y":                      true,
		"queue purge orders -yp --dry-run":               true,
		"restore missing.zst --queue --dry-run":          true,
		"standby close --yes --reason=--dry-run":         false,
		"standby close --yes --reason --no-such-flag":    false,
		"standby close --yes --dry-run --reason -yearly": false,
		"queue purge orders -pp --dry-run":               false,
		"publish orders -- --vhost --json":               false,
	} {
		words := strings.Fields(line)
		args := append([]string{words[0], "--data-dir=" + t.TempDir()}, words[1:]...) // no node runs there
		var out strings.Builder
		code := run(args, &out, &out)
		if code == 0 || strings.Contains(out.String(), "needs a value") != isRefused {
			t.Errorf("%s: exit code %d\n%s", line, code, &out)
		}
	}
}
