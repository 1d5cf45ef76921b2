package manual

import (
	"slices"
	"strings"
	"unicode"

	"github.com/kljensen/snowball/english"
)

// splitWords returns the words of a text in lower case. A name such as x-max-length or NOT_FOUND counts as its words.
func splitWords(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// fillers are the words of a question that say nothing about its subject. Words such as "down", "not" and "back" are missing
// on purpose, because they say much in a manual for operators.
var fillers = strings.Fields(`a about am an and any are as at be been being but by can could did do does doing for from get gets getting got had has have
	how i if in into is it its just make me much must my need now of on or our s should so some t that the their them then there these they
	this to use using want was way we were what when where which why will with would you your amqpd broker`)

// stemmer reduces words to their stems, so that "expiring" finds "expires". It remembers its results, because the manual repeats
// a few thousand words.
type stemmer map[string]string

// stems returns the stems of the words of a text, without the fillers.
func (s stemmer) stems(text string) (stems []string) {
	for _, word := range splitWords(text) {
		stem, known := s[word]
		if !known && !slices.Contains(fillers, word) {
			stem = english.Stem(word, true)
		}
		s[word] = stem
		if stem != "" {
			stems = append(stems, stem)
		}
	}
	return stems
}

// synonyms lists everyday words that people use for the same thing. A word also finds the others of its line, with less weight.
var synonyms = []string{
	"lose lost loss gone missing disappear vanish",
	"die died dies dead crash down fail failure kill",
	"delete remove drop",
	"empty purge clear",
	"add create new join",
	"change edit modify update",
	"restore recover",
	"damage corrupt corruption",
	"duplicate twice",
	"limit maximum max cap quota",
	"size length",
	"expire expiry expiration ttl",
	"delay later postpone",
	"schedule periodic nightly daily night cron",
	"view look peek browse inspect see",
	"slow grow backlog pile behind",
	"block stuck hang stall",
	"mirror replicate replica replication",
	"renew rotate",
	"tls ssl",
	"login authentication authenticate",
	"permission access rights",
	"docker container",
	"kubernetes k8s helm",
	"console ui dashboard gui",
	"downgrade rollback",
	"fast speed performance throughput",
	"publish publisher producer send",
	"consume consumer receive worker",
	"move transfer migrate",
	"reject nack",
	"acknowledge acknowledgement ack",
	"forgot forgotten reset",
	"admin administrator",
	"setting configuration config",
}
