package manual

import (
	"io/fs"
	"path"
	"strings"
	"unicode"

	"amqpd/docs"
)

// Page is a page of the manual, or a section of a page.
type Page struct {
	Name string // such as "run/upgrade"
	Text string // Markdown, beginning with a heading
}

// Title returns the first heading.
func (p Page) Title() string {
	heading, _, _ := strings.Cut(p.Text, "\n")
	return strings.Trim(heading, "# \r")
}

// Pages returns all pages, with the guides before the reference.
func Pages() (pages []Page) {
	for _, part := range []string{"start", "use", "run", "reference"} {
		files, _ := fs.Glob(docs.Pages, part+"/*.md") // the pattern is valid
		for _, file := range files {
			text, _ := docs.Pages.ReadFile(file) // the file is embedded
			pages = append(pages, Page{strings.TrimSuffix(file, ".md"), string(text)})
		}
	}
	return pages
}

// Find returns the pages with a name. The name may lack its folder, or be a link from another page, such as
// "../run/users.md#passwords". With an anchor, each result is only that section.
func Find(link string) (found []Page) {
	name, anchor, _ := strings.Cut(strings.ToLower(link), "#")
	name = strings.TrimSuffix(strings.TrimPrefix(strings.TrimLeft(name, "./"), "docs/"), ".md")
	for _, p := range Pages() {
		if name != p.Name && name != path.Base(p.Name) {
			continue
		}
		if anchor != "" {
			p.Text = p.section(anchor)
		}
		if p.Text != "" {
			found = append(found, p)
		}
	}
	return found
}

// sections splits a page at each heading. The name of each section but the first ends with its anchor.
func (p Page) sections() (sections []Page) {
	inCode := false
	for line := range strings.Lines(p.Text) {
		if strings.HasPrefix(line, "```") {
			inCode = !inCode
		}
		switch {
		case sections == nil:
			sections = append(sections, Page{p.Name, line})
		case !inCode && strings.HasPrefix(line, "#"):
			sections = append(sections, Page{p.Name + "#" + Anchor(strings.TrimLeft(line, "# ")), line})
		default:
			sections[len(sections)-1].Text += line
		}
	}
	return sections
}

// section returns the section with an anchor and its subsections, or "".
func (p Page) section(anchor string) string {
	var found strings.Builder
	foundLevel := 0
	for _, s := range p.sections() {
		level := strings.IndexByte(s.Text, ' ')
		if level <= foundLevel {
			break
		}
		if foundLevel == 0 && Anchor(s.Title()) == anchor {
			foundLevel = level
		}
		if foundLevel > 0 {
			found.WriteString(s.Text)
		}
	}
	return found.String()
}

// Anchor returns the name by which links refer to a heading.
func Anchor(heading string) string {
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
