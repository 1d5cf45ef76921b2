package test

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"amqpd/web/manual"
)

// rabbitDocs is the directory of the pages that describe RabbitMQ's behaviour. Comments and tests
// cite them as "amqp-behaviour §5.8".
const rabbitDocs = "docs/rabbitmq"

// replicationPage is the only other page whose sections are cited by number.
const replicationPage = "docs/internals/replication.md"

// hasSections reports whether the sections of a page are cited by number.
func hasSections(path string) bool {
	return path == replicationPage || filepath.ToSlash(filepath.Dir(path)) == rabbitDocs
}

// defaultPage is assumed when a citation names no page.
const defaultPage = "amqp-behaviour"

// texts calls f with every text file of the module and its path from the module's root.
func texts(t *testing.T, f func(path, text string)) {
	t.Helper()
	textsIn(t, root, f)
}

// textsIn is texts for any directory.
func textsIn(t *testing.T, root string, f func(path, text string)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if path != root && strings.HasPrefix(d.Name(), ".") {
				return fs.SkipDir
			}
			return nil
		}
		if !d.Type().IsRegular() {
			return nil
		}
		text, err := os.ReadFile(path)
		if err == nil && utf8.Valid(text) && !bytes.ContainsRune(text, 0) {
			f(filepath.ToSlash(strings.TrimPrefix(path, root+string(filepath.Separator))), string(text))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Every section that is cited by number exists.
func TestDocs_CitedSectionsExist(t *testing.T) {
	heading := regexp.MustCompile(`(?m)^#+ ([0-9]+(?:\.[0-9]+)*)\.? `)
	sections := map[string][]string{}
	texts(t, func(path, text string) {
		if !hasSections(path) {
			return
		}
		page := strings.TrimSuffix(filepath.Base(path), ".md")
		for _, m := range heading.FindAllStringSubmatch(text, -1) {
			sections[page] = append(sections[page], m[1])
		}
	})
	if len(sections[defaultPage]) == 0 {
		t.Fatalf("%s has no page %s with numbered sections", rabbitDocs, defaultPage)
	}

	// The name of the page may be at the end of the previous comment line, and applies to
	// all citations that follow it: "amqp-behaviour §4.2, §4.4".
	named := regexp.MustCompile(`([A-Za-z-]+)(?:\.md)?[\s/#*]+$`)
	number := regexp.MustCompile(`^[0-9]+(?:\.[0-9]+)*`)
	n := 0
	texts(t, func(path, text string) {
		page := defaultPage
		if hasSections(path) {
			page = strings.TrimSuffix(filepath.Base(path), ".md")
		}
		parts := strings.Split(text, "§")
		line := 1
		for i, after := range parts[1:] {
			before := parts[i]
			line += strings.Count(before, "\n")
			if m := named.FindStringSubmatch(before[max(0, len(before)-40):]); m != nil && (sections[m[1]] != nil || strings.Contains(m[1], "-")) {
				page = m[1]
			}
			section := number.FindString(after)
			if section == "" {
				continue // a section sign without a number
			}
			if n++; !slices.Contains(sections[page], section) {
				t.Errorf("%s:%d: %s has no section %s", path, line, page, section)
			}
		}
	})
	if n < 500 {
		t.Errorf("only %d citations found", n)
	}
}

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan  = regexp.MustCompile("`[^`\n]+`")
	mdLink    = regexp.MustCompile(`\]\(([^()\s]+)\)|<img [^>]*src="([^"]+)"`)
	mdHeading = regexp.MustCompile(`(?m)^#+ (.+)$`)
)

// Every Go file that a comment or a page names exists: at that path, or anywhere if no directory is given.
func TestDocs_NamedFilesExist(t *testing.T) {
	files := map[string]bool{}
	eachSource(t, nil, func(s *source) { files[s.path], files[filepath.Base(s.path)] = true, true })
	named := regexp.MustCompile(`(?:^|[\s("'` + "`" + `])((?:[\w-]+/)*[a-z]\w*\.go)\b`)
	n := 0
	look := func(path, text string) {
		for _, m := range named.FindAllStringSubmatch(text, -1) {
			if n++; !files[m[1]] {
				t.Errorf("%s names %s, which does not exist", path, m[1])
			}
		}
	}
	eachSource(t, func(s *source) bool { return !s.generated }, func(s *source) {
		for _, c := range s.file.Comments {
			look(s.path, c.Text())
		}
	})
	texts(t, func(path, text string) {
		if strings.HasSuffix(path, ".md") {
			look(path, text)
		}
	})
	if n < 100 {
		t.Errorf("only %d names of files found", n)
	}
}

// Every link between pages points to an existing file, and to an existing heading if it has an anchor.
func TestDocs_LinksResolve(t *testing.T) { checkLinks(t, root) }

// The same holds for the manual in the Debian package and the archives. That manual lacks the pages for
// contributors, as the binary does, so no page for users can link to those pages.
func TestDocs_PackagedLinksResolve(t *testing.T) {
	dir := t.TempDir()
	if out, err := exec.Command(filepath.Join(root, "packaging/manual"), dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	checkLinks(t, dir)
	textsIn(t, dir, func(path, _ string) {
		if strings.HasPrefix(path, "docs/") && strings.HasSuffix(path, ".md") && !forUsers.MatchString(path) {
			t.Errorf("the package has %s, which is for contributors", path)
		}
	})
}

// Every page that an error message, the console, a script or a comment names exists.
func TestDocs_NamedPagesExist(t *testing.T) {
	named := regexp.MustCompile(`\bdocs/[\w/-]+\.md`)
	command := regexp.MustCompile(`amqpd help (\w+/[\w#-]+)`)
	texts(t, func(path, text string) {
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			if len(manual.Find(m[1])) == 0 {
				t.Errorf("%s names %q, which prints no page", path, m[0])
			}
		}
		for _, page := range named.FindAllString(text, -1) {
			if _, err := os.Stat(filepath.Join(root, page)); err != nil {
				t.Errorf("%s names %s, which does not exist", path, page)
			}
		}
	})
}

// checkLinks checks the links of all pages below root.
func checkLinks(t *testing.T, root string) {
	anchors := map[string][]string{}
	textsIn(t, root, func(path, text string) {
		if strings.HasSuffix(path, ".md") {
			for _, m := range mdHeading.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
				anchors[path] = append(anchors[path], manual.Anchor(m[1]))
			}
		}
	})
	n := 0
	textsIn(t, root, func(path, text string) {
		if !strings.HasSuffix(path, ".md") {
			return
		}
		for _, m := range mdLink.FindAllStringSubmatch(codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(text, ""), ""), -1) {
			link := m[1] + m[2]
			if strings.Contains(link, ":") {
				continue // an external link
			}
			n++
			file, heading, _ := strings.Cut(link, "#")
			target := path
			if file != "" {
				target = filepath.ToSlash(filepath.Join(filepath.Dir(path), file))
			}
			if _, err := os.Stat(filepath.Join(root, target)); err != nil {
				t.Errorf("%s links to %s, which does not exist", path, link)
			} else if heading != "" && !slices.Contains(anchors[target], heading) {
				t.Errorf("%s links to %s; %s has no such heading", path, link, target)
			}
		}
	})
	if n < 30 {
		t.Errorf("only %d links found", n)
	}
}

// forUsers matches the pages of the user's manual. All other pages below docs are for contributors.
var forUsers = regexp.MustCompile(`^(README|docs/README|docs/(start|use|run|reference)/.*)\.md$`)

// Every page for users is in the manual's index, and every page for contributors is in CONTRIBUTING.md.
func TestDocs_EveryPageIsListed(t *testing.T) {
	index, contributing := readPage(t, "docs/README.md"), readPage(t, "CONTRIBUTING.md")
	texts(t, func(path, _ string) {
		page, found := strings.CutPrefix(path, "docs/")
		if !found || !strings.HasSuffix(page, ".md") || page == "README.md" {
			return
		}
		if forUsers.MatchString(path) && !strings.Contains(index, "]("+page+")") {
			t.Errorf("docs/README.md does not link to %s", path)
		}
		if !forUsers.MatchString(path) && !strings.Contains(contributing, "]("+path+")") {
			t.Errorf("CONTRIBUTING.md does not link to %s", path)
		}
	})
}

// The pages that people read from top to bottom stay short, and open with an example, a picture or a table.
// Words are counted as by wc, with the examples.
func TestDocs_GuidesAreShort(t *testing.T) {
	const pageWords, wordsBeforeExample = 1200, 120
	guide := regexp.MustCompile(`^(README|docs/(start|use|run)/.*)\.md$`)
	example := regexp.MustCompile("(?m)^(```|    |!\\[|\\| )")
	guides := 0
	texts(t, func(path, text string) {
		if !guide.MatchString(path) {
			return
		}
		words := len(strings.Fields(text))
		guides++
		if words > pageWords {
			t.Errorf("%s has %d words, over %d: leave something out, or move it to docs/reference", path, words, pageWords)
		}
		if n := len(strings.Fields(example.Split(text, 2)[0])); n > wordsBeforeExample {
			t.Errorf("%s has %d words before its first example, over %d", path, n, wordsBeforeExample)
		}
	})
	if guides == 0 {
		t.Error("no guide was found")
	}
}

// Only the page on releases names commits, earlier versions or their behaviour.
func TestDocs_DescribeThePresent(t *testing.T) {
	const releases = "docs/reference/releases.md"
	var versions []string // the newest is first
	for _, m := range regexp.MustCompile(`(?m)^\| (\d+\.\d+\.\d+) \|`).FindAllStringSubmatch(readPage(t, releases), -1) {
		versions = append(versions, regexp.QuoteMeta(m[1]))
	}
	if len(versions) < 2 {
		t.Fatalf("%s has no table of versions", releases)
	}
	history := regexp.MustCompile(strings.Join([]string{
		"`[0-9a-f]*[a-f][0-9a-f]{3,}[0-9]`",
		`(earlier|older) release|nodes are upgraded|release 0\.\d`,
		`(before|since|until|needs) ` + versions[0],
		`(^|[^\d.])(` + strings.Join(versions[1:], "|") + `)\b`,
	}, "|"))
	// These passages have a version number, but state no rule of that version.
	allowed := map[string]*regexp.Regexp{
		"docs/reference/performance.md": regexp.MustCompile(`amqpd \d+\.\d+\.\d+`), // the version that was measured
	}
	texts(t, func(path, text string) {
		if !forUsers.MatchString(path) || path == releases {
			return
		}
		text = strings.Join(strings.Fields(text), " ")
		if passage := allowed[path]; passage != nil {
			text = passage.ReplaceAllString(text, "")
		}
		for _, found := range history.FindAllString(text, -1) {
			t.Errorf("%s says %q; that belongs in %s", path, found, releases)
		}
	})
}

// The binary, the library and the manual have the version of the changelog's first entry.
func TestDocs_VersionsAgree(t *testing.T) {
	_, entries, _ := strings.Cut(readPage(t, "CHANGELOG.md"), "\n## ")
	version, _, _ := strings.Cut(entries, "\n")
	for path, want := range map[string]string{
		"cmd/amqpd/version.go":       `version = "` + version + `"`,
		"internal/broker/options.go": `Version = "` + version + `"`,
		"README.md":                  "version " + version,
		"docs/reference/releases.md": "| " + version + " |",
	} {
		if !strings.Contains(readPage(t, path), want) {
			t.Errorf("%s lacks %s", path, want)
		}
	}
}

// The README's rates are those that were measured with the load generator and with a client library.
func TestDocs_HeadlineRatesAreTheMeasuredOnes(t *testing.T) {
	for _, scenario := range []string{"persistent", "amqp091-go"} {
		row := regexp.MustCompile("`" + scenario + "`:[^|]*\\| ([0-9,]+)/s")
		m := row.FindStringSubmatch(readPage(t, "docs/reference/performance.md"))
		if m == nil || !strings.Contains(readPage(t, "README.md"), "**"+m[1]+"**") {
			t.Errorf("README.md lacks the measured rate of the scenario %s", scenario)
		}
	}
}

// readPage returns the text of a file, given its path from the module's root.
func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
