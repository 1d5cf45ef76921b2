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

// compounds are terms that people write as one word or as two. Without this table, "log in" would find the pages about logs.
var compounds = map[[2]string]string{
	{"log", "in"}: "login", {"logs", "in"}: "login", {"logged", "in"}: "login",
	{"back", "up"}: "backup", {"back", "off"}: "backoff", {"roll", "back"}: "rollback", {"set", "up"}: "setup",
	{"time", "out"}: "timeout", {"times", "out"}: "timeout", {"timed", "out"}: "timeout",
	{"virtual", "host"}: "vhost", {"virtual", "hosts"}: "vhost", {"user", "name"}: "username",
	{"data", "center"}: "datacenter", {"data", "centers"}: "datacenter",
}

// joinCompounds replaces each pair of words that forms a compound with the single word.
func joinCompounds(words []string) (joined []string) {
	for i, word := range words {
		if i > 0 {
			if compound, ok := compounds[[2]string{words[i-1], word}]; ok {
				joined[len(joined)-1] = compound
				continue
			}
		}
		joined = append(joined, word)
	}
	return joined
}

// fillers are the words of a question that say nothing about its subject. Words such as "down", "not" and "back" are missing
// on purpose, because they say much in a manual for operators.
var fillers = strings.Fields(`a about am an and any are as at be been being but by can could did do does doing for from get gets getting got had has have
	how i if in into is it its just make me much must my need now of on or our s should so some t that the their them then there these they
	this to use using want was way we were what when where which why will with would you your amqpd broker
	best find give happen happens know like out possible put someone something still support supported supports sure whether work works
	actually also anybody anyone even ever go goes going immediately instead let lets nobody really than very went within`)

// stemmer reduces words to their stems, so that "expiring" finds "expires". It remembers its results, because the manual repeats
// a few thousand words.
type stemmer map[string]string

// stems returns the stems of the words of a text, without the fillers.
func (s stemmer) stems(text string) (stems []string) {
	for _, word := range joinCompounds(splitWords(text)) {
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
	"prevent avoid",
	"damage corrupt corruption",
	"duplicate twice",
	"limit maximum max cap quota throttle",
	"full fill",
	"size length large big",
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
	"unacknowledged unacked",
	"forgot forgotten reset",
	"admin administrator",
	"setting configuration config",
	"machine server",
	"health healthy",
	"secure harden",
	"stop shutdown",
}
