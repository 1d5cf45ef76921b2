package test

import (
	"bytes"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Everything in the binary has a known licence, and the text that is shipped has each kind of notice.
func TestLicences_CoverTheBinary(t *testing.T) {
	t.Parallel()
	out, problems := collectLicences(t, buildCollector(t), root)
	if problems != "" {
		t.Fatal(problems)
	}
	for _, want := range []string{
		`amqpd: Apache-2.0`,
		`Go's runtime and standard library, .*BSD`,
		`--- a comment in src/runtime/memmove_amd64.s ---`,
		`github.com/prometheus/procfs@v\S+: Apache-2.0`, // it is linked on Linux, wherever this test runs
		`--- NOTICE ---`,
		`--- zstd/internal/xxhash/LICENSE.txt ---`,
		`go mod download -json github.com/hashicorp/raft@v\d`,
		`preact \S+, in the console: MIT`,
		`inter \S+, in the console: OFL-1.1`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the licence texts lack %s", want)
		}
	}
	if strings.Contains(out, "go.uber.org/goleak") {
		t.Error("the licence texts name a module that only tests use")
	}
}

// Each case changes a small project that has one dependency and one vendored file.
func TestLicences_UnknownOnesAreRefused(t *testing.T) {
	t.Parallel()
	collector := buildCollector(t)
	mit := readPage(t, "web/static/vendor/LICENSE.preact")
	const closed = "All rights reserved."
	type files = map[string]string // an empty text leaves the file out
	project := files{
		"LICENSE":                         mit,
		"go.mod":                          "module p\ngo 1.27\nrequire example.com/dep v1.0.0\nreplace example.com/dep => ./dep\n",
		"cmd/amqpd/main.go":               "package main\nimport _ \"example.com/dep/bundled/code\"\n",
		"dep/go.mod":                      "module example.com/dep\n",
		"dep/LICENSE":                     mit,
		"dep/bundled/code/code.go":        "package code\n",
		"dep/unlinked/unlinked.go":        "package unlinked\n",
		"dep/unlinked/LICENSE":            closed,
		"web/static/vendor/VERSIONS.md":   "| `chart.js` | chart, `dist/chart.js` | 1.0 | MIT, `LICENSE.chart` | none |\n",
		"web/static/vendor/chart.js":      "//",
		"web/static/vendor/LICENSE.chart": mit,
	}
	for _, test := range []struct {
		name    string
		changes files
		want    string
	}{
		{"no change", nil, ""},
		{"no licence", files{"dep/LICENSE": ""}, "example.com/dep@v1.0.0 has no licence file"},
		{"unknown licence", files{"dep/LICENSE": closed}, "example.com/dep@v1.0.0: LICENSE is not a known licence"},
		{"added restriction", files{"dep/LICENSE": mit + "Commons Clause"}, "terms that amqpd cannot accept"},
		{"bundled code", files{"dep/bundled/COPYING": closed}, "bundled/COPYING is not a known licence"},
		{"only on arm64", files{"cmd/amqpd/main_arm64.go": "package main\nimport _ \"example.com/dep/unlinked\"\n"}, "unlinked/LICENSE is not a known licence"},
		{"new vendored file", files{"web/static/vendor/fonts/new.woff2": "font"}, "fonts/new.woff2 has no row"},
		{"vendored without its text", files{"web/static/vendor/LICENSE.chart": ""}, "chart 1.0, in the console: open LICENSE.chart"},
		{"vendored under an unknown licence", files{"web/static/vendor/LICENSE.chart": closed}, "LICENSE.chart is not a known licence"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			changed := maps.Clone(project)
			maps.Copy(changed, test.changes)
			_, problems := collectLicences(t, collector, writeProject(t, changed))
			if !strings.Contains(problems, test.want) || test.want == "" && problems != "" {
				t.Errorf("the problems are %q, want %q", problems, test.want)
			}
		})
	}
}

// writeProject writes the files that are not empty into a new directory, and returns that directory.
func writeProject(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if text == "" {
			continue
		}
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func buildCollector(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "licences")
	cmd := exec.Command("go", "build", "-buildvcs=false", "-o", program, "./packaging/licences")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

// collectLicences runs the collector in a project. It returns the output, or else the reasons for the failure.
func collectLicences(t *testing.T, collector, dir string) (out, problems string) {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(collector)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		return "", stderr.String() + err.Error()
	}
	return string(stdout), ""
}
