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
	versions := regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)`).FindAllStringSubmatch(string(text), 3)
	if len(versions) < 3 || versions[1][1] != Release || versions[2][1] != Earlier {
		t.Errorf("Release is %s and Earlier is %s, but the changelog begins with %q: see Making a release in CONTRIBUTING.md", Release, Earlier, versions)
	}
}
