package manual

import (
	"regexp"
	"strings"
	"sync"
)

// index is the manual, prepared for searching.
type index struct {
	sections []*indexedSection
	// having counts, for each stem, the sections that have the stem.
	having map[string]int
	// related maps a stem to the stems of its synonyms.
	related map[string][]string
	// meanLength is the mean of the sections' lengths.
	meanLength float64
}

// indexedSection is the text from one heading to the next.
type indexedSection struct {
	Page
	whole     Page     // the page that has the section
	heading   []string // stems, like the fields below
	pageTitle []string
	passages  []passage
	counts    map[string]float64 // how often each stem occurs; code counts less than prose
	length    float64            // the sum of counts
}

// passage is a sentence, a row of a table, or a block of code.
type passage struct {
	text   string // without Markdown's markers
	stems  []string
	weight float64
}

// codeWeight is the weight of a word in a block of code. An example has many words that are not its subject.
const codeWeight = 0.2

// theIndex is built at the first search.
var theIndex = sync.OnceValue(func() *index {
	x := &index{having: map[string]int{}, related: map[string][]string{}}
	s := stemmer{}
	for _, page := range Pages() {
		title := s.stems(page.Title())
		for _, part := range page.sections() {
			section := &indexedSection{Page: part, whole: page, heading: s.stems(part.Title()), pageTitle: title, counts: map[string]float64{}}
			section.addPassages(s)
			x.add(section)
		}
	}
	x.meanLength /= float64(len(x.sections))
	for _, line := range synonyms {
		stems := s.stems(line)
		for _, stem := range stems {
			x.related[stem] = append(x.related[stem], stems...)
		}
	}
	return x
})

func (x *index) add(s *indexedSection) {
	x.sections = append(x.sections, s)
	x.meanLength += s.length
	for _, stem := range s.heading {
		s.counts[stem] += 0 // a stem that only the heading has still counts below
	}
	for stem := range s.counts {
		x.having[stem]++
	}
}

func (s *indexedSection) addPassages(stems stemmer) {
	_, body, _ := strings.Cut(s.Text, "\n")
	for _, p := range splitPassages(body) {
		p.stems = stems.stems(p.text)
		for _, stem := range p.stems {
			s.counts[stem] += p.weight
			s.length += p.weight
		}
		s.passages = append(s.passages, p)
	}
}

var (
	// blocks matches a fenced block of code, indented lines of code, a row of a table, or else a paragraph.
	blocks = regexp.MustCompile("(?m)^ *```(?s:.*?)^ *```|(?:^    .*\n)+|^\\|.*|(?:^.+\n?)+")
	// markup matches what a reader does not see of Markdown. Its group is the text of a link.
	markup = regexp.MustCompile("!?\\[([^]]*)\\]\\([^)]*\\)|<!--.*?-->|\\*\\*|\\*\\b|\\b\\*|`|(?m)^ *(?:-|\\d+\\.) ")
	// sentences matches a sentence with its end.
	sentences = regexp.MustCompile(`\S.*?(?:[.?!] |$)`)
)

// splitPassages splits Markdown into passages, which lack their stems.
func splitPassages(text string) (passages []passage) {
	for _, block := range blocks.FindAllString(text, -1) {
		plain := strings.Join(strings.Fields(markup.ReplaceAllString(block, "$1")), " ")
		switch {
		case strings.HasPrefix(block, "    ") || strings.HasPrefix(strings.TrimSpace(block), "```"):
			passages = append(passages, passage{text: plain, weight: codeWeight})
		case strings.HasPrefix(block, "|"):
			passages = append(passages, passage{text: strings.ReplaceAll(strings.Trim(plain, "| "), " | ", ": "), weight: 1})
		default:
			for _, sentence := range sentences.FindAllString(plain, -1) {
				passages = append(passages, passage{text: strings.TrimSpace(sentence), weight: 1})
			}
		}
	}
	return passages
}
