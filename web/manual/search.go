package manual

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// A section's score has three parts. Each word of the query has a weight, which is higher for a rarer word.
//
//   - The words in the whole section, as in the ranking function BM25: a word counts more when it is repeated, up to a limit, and
//     less in a long section.
//   - The words in the heading and in the page's title, because these say what the section is about.
//   - The words in the section's best sentence, table row or heading, and more if they stand in the query's order. That finds a
//     pasted error.

const (
	// mostMatches limits the pages that have only some words of a query, or have them in another order.
	mostMatches = 8

	saturation   = 0.7 // BM25's k1
	lengthImpact = 0.6 // BM25's b

	headingWeight = 1.6
	titleWeight   = 0.9
	passageWeight = 0.5
	pairWeight    = 0.25
	synonymWeight = 0.75

	// referenceWeight puts the guides before the reference, whose long tables have most words.
	referenceWeight = 0.6
)

// Match is the section of a page that fits a query best.
type Match struct {
	Page
	PageTitle string // the title of the whole page
	Sentence  string // the sentence or table row that fits best; never code
	score     float64
	exact     bool // the section has the query's words in their order
}

// Search returns the pages that have a query, and the best pages that have some of its words, best first. People type whole questions,
// and paste errors with their own names in them, so no word is required. Case, punctuation and the endings of words do not matter.
func Search(text string) (matches []Match) {
	x := theIndex()
	q := x.parse(text)
	best := map[string]Match{}
	for _, s := range x.sections {
		if m := q.match(s, x.meanLength); m.score > best[s.whole.Name].score {
			best[s.whole.Name] = m
		}
	}
	for _, m := range best {
		matches = append(matches, m)
	}
	slices.SortFunc(matches, func(a, b Match) int { return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.Name, b.Name)) })
	rank := 0
	return slices.DeleteFunc(matches, func(m Match) bool {
		rank++
		return rank > mostMatches && !m.exact
	})
}

// query is the words that someone has typed, without the fillers.
type query []term

// term is one word of a query.
type term struct {
	stem    string
	related []string // the stems of its synonyms
	weight  float64
}

func (x *index) parse(text string) (q query) {
	const mostTerms = 50 // a pasted log must not take seconds
	stems := stemmer{}.stems(text)
	for _, stem := range stems[:min(len(stems), mostTerms)] {
		t := term{stem: stem, related: x.related[stem]}
		having := float64(x.having[stem])
		for _, synonym := range t.related { // a rare word for a common thing says no more than the common word
			having = max(having, synonymWeight*float64(x.having[synonym]))
		}
		t.weight = math.Log1p((float64(len(x.sections)) - having) / (having + 0.5))
		q = append(q, t)
	}
	return q
}

// fit returns how well a stem stands for the term, from 0 to 1.
func (t *term) fit(stem string) float64 {
	switch {
	case stem == t.stem:
		return 1
	case slices.Contains(t.related, stem):
		return synonymWeight
	}
	return 0
}

// match scores a section.
func (q query) match(s *indexedSection, meanLength float64) Match {
	m := Match{Page: s.Page, PageTitle: s.whole.Title()}
	bestPassage, bestQuote := q.inPassage(s.heading), 0.0
	for _, p := range s.passages {
		score := p.weight * q.inPassage(p.stems)
		bestPassage = max(bestPassage, score)
		if p.weight != codeWeight && (score > bestQuote || m.Sentence == "") {
			m.Sentence, bestQuote = p.text, score
		}
		m.exact = m.exact || q.standsIn(p.stems)
	}
	m.score = q.inSection(s, meanLength) + passageWeight*bestPassage + q.inHeadings(s)
	if strings.HasPrefix(s.Name, "reference/") {
		m.score *= referenceWeight
	}
	return m
}

// inSection returns the score of BM25.
func (q query) inSection(s *indexedSection, meanLength float64) (score float64) {
	half := saturation * (1 - lengthImpact + lengthImpact*s.length/meanLength) // the count that gives half of the most
	for _, t := range q {
		count := s.counts[t.stem]
		for _, synonym := range t.related {
			count = max(count, synonymWeight*synonymWeight*s.counts[synonym])
		}
		score += t.weight * count * (saturation + 1) / (count + half)
	}
	return score
}

// inHeadings adds the weights of the terms in the section's heading, or else in the page's title. A heading that has little but
// the query's words is more surely about them.
func (q query) inHeadings(s *indexedSection) (score float64) {
	var covered float64
	for _, stem := range s.heading {
		if slices.ContainsFunc(q, func(t term) bool { return t.fit(stem) > 0 }) {
			covered++
		}
	}
	focus := (1 + covered/float64(max(len(s.heading), 1))) / 2
	for i := range q {
		alone := q[i : i+1]
		score += max(headingWeight*focus*alone.inPassage(s.heading), titleWeight*alone.inPassage(s.pageTitle))
	}
	return score
}

// inPassage adds the weights of the terms that a few words have, and a share more for two terms that follow each other.
func (q query) inPassage(stems []string) (score float64) {
	for i := range q {
		var alone, paired float64
		for at, stem := range stems {
			fit := q[i].fit(stem)
			alone = max(alone, fit)
			if fit > 0 && i > 0 && at > 0 {
				paired = max(paired, fit*q[i-1].fit(stems[at-1])*(q[i].weight+q[i-1].weight))
			}
		}
		score += alone*q[i].weight + pairWeight*paired
	}
	return score
}

// standsIn reports whether some words contain the whole query.
func (q query) standsIn(stems []string) bool {
	for ; len(q) > 0 && len(stems) >= len(q); stems = stems[1:] {
		if slices.EqualFunc(q, stems[:len(q)], func(t term, stem string) bool { return t.stem == stem }) {
			return true
		}
	}
	return false
}
