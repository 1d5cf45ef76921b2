package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/plumbing/rollback"
)

// formatList is a list in the source whose items are stored, or sent between nodes.
type formatList struct {
	what     string
	files    string // a regular expression for the paths of Go files, without tests
	item     string // a regular expression whose group is the name of an item
	released int    // how many of the items the release has that package rollback names
}

var directoryFormats = formatList{"formats of the data directory", `^store/version\.go$`, `\{what: "([^"]+)"`, rollback.Format}

var formatLists = []formatList{
	{"features", `^internal/broker/peers/peer/features\.go$`, `(?m)^\t(Feature\w+):`, 0},
	{"Raft commands", `^internal/cluster/meta/command\.go$`, `(?m)^\t\d+: +(\w+)\{\},`, 61},
	{"optional fields of definitions", `^internal/cluster/meta/`, `if (.+) \|\| \w+\.reading && len\(\w+\.buf\) > 0`, 6},
	{"records and marks in the definitions", `^internal/cluster/meta/`, `"((?:internal_|x-amqpd-)[\w-]+)"`, 33},
	directoryFormats,
	{"kinds of store records", `^store/format\.go$`, `(?m)^\t(kind[A-Z]\w+)\s+(?:kind|//)`, 9},
	{"files of the data directory", `^store/`, `\w+(?:Name|Dir) += "([^"]+)"`, 13},
	{"services between nodes", `^(internal/(broker|cluster)|mgmt|mirror)/`, `\b[sS]ervice\w* += "([^"]+)"`, 59},
	{"acks of forwarded messages", `^internal/broker/peers/forwardwire/ack\.go$`, `(?m)^\t(Ack\w+) +(?:= iota|//)`, 6},
	{"encodings in their first version", `^(internal/(cluster|broker|protocol|stream|api/archive)|mirror)/`, `\b(\w+(?:Version|Format)) += 1\b`, 6},
}

// decision says why an item that the release lacks does not keep a node from going back.
type decision struct {
	heldBy   string // a feature in peer.Held, without which the item is not used
	harmless string // or else why it needs no hold
}

var sinceRelease = map[string]decision{
	"FeatureAfter0100": {harmless: "it is only announced"},

	"FeatureRemoteBacklogs": {heldBy: "FeatureRemoteBacklogs"},
	"FeatureDeliveryTimes":  {heldBy: "FeatureDeliveryTimes"},
	"FeatureDailyRates":     {heldBy: "FeatureDailyRates"},
	"FeatureTwoSecrets":     {heldBy: "FeatureTwoSecrets"},

	"FeatureRabbitPBKDF2": {heldBy: "FeatureRabbitPBKDF2"},

	"FeatureFormerArguments":   {heldBy: "FeatureFormerArguments"},
	"x-amqpd-former-arguments": {heldBy: "FeatureFormerArguments"},

	"FeatureBinKeeps": {heldBy: "FeatureBinKeeps"},
	"Expect":          {heldBy: "FeatureBinKeeps"},
	"bin-take":        {harmless: "a node without it has no edits, and only keeps listing a deleted queue that is back"},
	"bin-replay":      {harmless: "it is for histories, which a node without it does not have"},
	"search":          {harmless: "a search or an undo with a filter is refused until all nodes have it"},
	"bin-outlook":     {harmless: "a node without it gives no outlook"},
	"bin-facts":       {harmless: "it is asked only when all nodes have it, and the last release drops the notes of facts from its bin"},

	"the upgrade from 0.10.0 is final": {harmless: "no node sets the format while the upgrade is held"},
}

// Whoever adds a feature or a format must hold it during a held upgrade, or say why the last release does not mind it.
func TestRollback_EveryFormatIsDecided(t *testing.T) {
	var all []string
	for _, list := range formatLists {
		items := list.items(t)
		all = append(all, items...)
		undecided := slices.DeleteFunc(items, func(name string) bool { return sinceRelease[name] != decision{} })
		if len(undecided) != list.released {
			t.Errorf("the release has %d %s, but %d are not in sinceRelease: %q", list.released, list.what, len(undecided), undecided)
		}
	}
	holds, err := os.ReadFile(filepath.Join(root, "internal/broker/peers/peer/hold.go"))
	if err != nil {
		t.Fatal(err)
	}
	for name, d := range sinceRelease {
		if !slices.Contains(all, name) {
			t.Errorf("%s is in sinceRelease, but not in the source", name)
		}
		if d.heldBy != "" && !strings.Contains(string(holds), "\t{"+d.heldBy+`, "`) {
			t.Errorf("%s needs %s, which is not in peer.Held", name, d.heldBy)
		}
	}
}

// Store.Finalize sets the last format. Unless that format is new, the last release opens a directory that it may misread.
func TestRollback_LastReleaseRefusesAFinalizedDirectory(t *testing.T) {
	formats := directoryFormats.items(t)
	want := "the upgrade from " + rollback.Release + " is final"
	if len(formats) <= directoryFormats.released || formats[len(formats)-1] != want {
		t.Errorf("the formats in store/version.go must end with a new row %q: see Making a release in CONTRIBUTING.md", want)
	}
}

// The scripts take the releases from a table in the manual, and the node has them as constants.
func TestRollback_AgreesWithTheListOfReleases(t *testing.T) {
	list, err := exec.Command(filepath.Join(root, "test/tools/releases")).Output()
	if err != nil {
		t.Fatal(err)
	}
	words := strings.Fields(string(list))
	if len(words) == 0 || words[0] != rollback.Release {
		t.Errorf("package rollback names %s, but docs/reference/releases.md lists:\n%s", rollback.Release, list)
	}
}

// items returns the names of the list's items in the source.
func (l formatList) items(t *testing.T) (names []string) {
	files, item := regexp.MustCompile(l.files), regexp.MustCompile(l.item)
	eachSource(t, func(s *source) bool { return !s.test && files.MatchString(s.path) }, func(s *source) {
		for _, match := range item.FindAllSubmatch(s.text, -1) {
			names = append(names, string(match[1]))
		}
	})
	return names
}
