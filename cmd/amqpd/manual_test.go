package main

import (
	"os"
	"strings"
	"testing"
)

func help(t *testing.T, topic string) string {
	t.Helper()
	var out strings.Builder
	if code := run(strings.Fields("help "+topic), &out, &out); code != 0 {
		t.Errorf("amqpd help %s: exit code %d, %s", topic, code, &out)
	}
	return out.String()
}

func TestManual_PrintsAPage(t *testing.T) {
	page, err := os.ReadFile("../../docs/run/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	for _, name := range []string{"upgrade", "Upgrade", "run/upgrade", "docs/run/upgrade.md", "../run/upgrade.md", "upgrade#a-former-heading"} {
		if got := help(t, name); got != string(page) {
			t.Errorf("amqpd help %s prints %.100q", name, got)
		}
	}
	if got := help(t, "upgrade.md#how-do-i-roll-back-or-downgrade-to-the-previous-version"); !strings.HasPrefix(got, "## How do I roll back") || strings.Contains(got, "## How do I finish") {
		t.Errorf("the section is %q", got)
	}
}

func TestManual_LeadsToPages(t *testing.T) {
	for topic, want := range map[string]string{
		"":               manualHelp,
		"--help":         "print one section",
		"serve":          "--data-dir",
		"restore":        "--replace",
		"help":           "print one section",
		"manual":         "run/troubleshooting",
		"backup":         "run/backup",             // also a command
		"cluster":        "help reference/cluster", // two pages have this name
		"--hold-upgrade": "run/upgrade",
		"poison message": "use/retry-and-delay",
	} {
		if got := help(t, topic); !strings.Contains(got, want) {
			t.Errorf("amqpd help %s lacks %q: %.500s", topic, want, got)
		}
	}
}

func TestManual_UnknownWord(t *testing.T) {
	for _, word := range []string{"xyzzy", "?", "../../xyzzy"} {
		var out strings.Builder
		if code := run([]string{"help", word}, &out, &out); code == 0 || !strings.Contains(out.String(), "amqpd help manual") {
			t.Errorf("%s: exit code %d, %s", word, code, &out)
		}
	}
}
