package rollback

import (
	"os"
	"regexp"
	"testing"
)

// A version that kept its predecessor's value would take that one's finalized upgrade for its own, and hold nothing.
func TestRelease_IsThePreviousOneInTheChangelog(t *testing.T) {
	text, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	versions := regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)`).FindAllStringSubmatch(string(text), 2)
	if len(versions) < 2 || versions[1][1] != Release {
		t.Errorf("Release is %s, but the changelog begins with %q: see Making a release in CONTRIBUTING.md", Release, versions)
	}
}
