package test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// rabbitDocs is the directory of the pages that describe RabbitMQ's behaviour. Comments and tests
// cite them as "amqp-behaviour §5.8".
const rabbitDocs = "docs/rabbitmq"

// defaultPage is assumed when a citation names no page.
const defaultPage = "amqp-behaviour"

// texts calls f with every text file of the module and its path from the module's root.
func texts(t *testing.T, f func(path, text string)) {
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

// Every section of RabbitMQ's pages that is cited anywhere exists.
func TestDocs_CitedSectionsExist(t *testing.T) {
	heading := regexp.MustCompile(`(?m)^#+ ([0-9]+(?:\.[0-9]+)*)\.? `)
	sections := map[string][]string{}
	texts(t, func(path, text string) {
		if filepath.ToSlash(filepath.Dir(path)) != rabbitDocs {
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
		if filepath.ToSlash(filepath.Dir(path)) == rabbitDocs {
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
func TestDocs_LinksResolve(t *testing.T) {
	anchors := map[string][]string{}
	texts(t, func(path, text string) {
		if strings.HasSuffix(path, ".md") {
			for _, m := range mdHeading.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
				anchors[path] = append(anchors[path], anchor(m[1]))
			}
		}
	})
	n := 0
	texts(t, func(path, text string) {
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

// anchor returns the link anchor of a heading.
func anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}

// Every page is in the table of README.md, which is for users, or in that of CONTRIBUTING.md.
func TestDocs_EveryPageIsListed(t *testing.T) {
	tables := readPage(t, "README.md") + readPage(t, "CONTRIBUTING.md")
	texts(t, func(path, _ string) {
		if strings.HasPrefix(path, "docs/") && strings.HasSuffix(path, ".md") && !strings.Contains(tables, "| ["+strings.TrimPrefix(path, "docs/")+"]("+path+")") {
			t.Errorf("neither README.md nor CONTRIBUTING.md has a table row for %s", path)
		}
	})
}

// The README's headline rate is the one-node result in docs/performance.md.
func TestDocs_HeadlineRateIsTheMeasuredOne(t *testing.T) {
	m := regexp.MustCompile(`\*\*Fast\.\*\* ([0-9,]+) `).FindStringSubmatch(readPage(t, "README.md"))
	if m == nil {
		t.Fatal("README.md has no headline rate")
	}
	if !strings.Contains(readPage(t, "docs/performance.md"), "persistent, with confirms and acknowledgements | "+m[1]+"/s") {
		t.Errorf("README.md says %s messages a second, but docs/performance.md does not", m[1])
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
