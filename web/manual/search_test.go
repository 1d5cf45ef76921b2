package manual

import (
	"slices"
	"strings"
	"testing"
)

// The page that answers a common question is among the first three.
func TestSearch_CommonQuestions(t *testing.T) {
	for words, want := range map[string]string{
		"retry attempts":                                 "use/retry-and-delay",
		"requeue with delay":                             "use/retry-and-delay",
		"expired messages not removed":                   "use/ttl-and-dead-letters",
		"view messages without consuming":                "use/queues",
		"delete all queues":                              "use/queues",
		"can't login guest remote":                       "run/troubleshooting",
		"forgot admin password":                          "run/users",
		"which ports to open":                            "reference/limits",
		"read only user":                                 "run/users",
		"connection reset by peer long running task":     "use/connections",
		"pika auto reconnect":                            "use/connections",
		"inequivalent arg durable":                       "use/queues",
		"delivery acknowledgement timed out":             "use/consumers",
		"backup restore messages":                        "run/backup",
		"log file location":                              "run/monitoring",
		"message order multiple consumers":               "use/consumers",
		"multiple consumers same message":                "use/consumers",
		"enable management ui":                           "run/console",
		"max queue size":                                 "use/queues",
		"NOT_FOUND - no queue 'invoices42' in vhost '/'": "run/troubleshooting",
		"poison message":                                 "use/retry-and-delay",
		"DLQ":                                            "use/ttl-and-dead-letters",
		"split-brain":                                    "run/failures",
		"downgrade":                                      "run/upgrade",
		"mTLS":                                           "run/tls",
		"heartbeat":                                      "use/connections",
		"generation":                                     "start/concepts",
		"RESOURCE_LOCKED":                                "run/troubleshooting",
		"unknown delivery tag":                           "run/troubleshooting",
	} {
		var names []string
		matches := Search(words)
		for _, m := range matches[:min(len(matches), 3)] {
			names = append(names, m.Name)
			if len(Find(m.Name)) != 1 {
				t.Errorf("%q finds %s, which cannot be printed", words, m.Name)
			}
		}
		if !strings.Contains(strings.Join(names, " "), want) {
			t.Errorf("%q finds %s, want %s", words, names, want)
		}
	}
}

// A term finds the same sections whether it is typed as one word or as two.
func TestSearch_Compounds(t *testing.T) {
	for two, one := range map[string]string{"guest cannot log in": "guest cannot login", "back up": "backup", "virtual hosts": "vhost"} {
		got, want := Search(two), Search(one)
		if len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%q and %q find different sections", two, one)
		}
	}
}

// A section with the word only in its heading comes before a section that mentions the word twice.
func TestSearch_PrefersHeading(t *testing.T) {
	q := query{{stem: "purg", weight: 1}}
	score := func(heading, body string) float64 {
		s := &indexedSection{Page: Page{Text: "## " + heading + "\n\n" + body}, heading: stemmer{}.stems(heading), counts: map[string]float64{}}
		s.addPassages(stemmer{})
		return q.match(s, s.length).score
	}
	about, mentions := score("Purge", "This deletes messages.\n"), score("Console", "You can purge there. A purge asks first.\n")
	if about <= mentions {
		t.Errorf("the heading has %.2f, and the mentions have %.2f", about, mentions)
	}
}

// Two pages have a word equally often, but one only in an example. Words such as "how" and "the" find nothing by themselves.
func TestSearch_PrefersProseAndIgnoresFillers(t *testing.T) {
	section := func(text string) *indexedSection {
		s := &indexedSection{Page: Page{Text: "## Heading\n\n" + text}, counts: map[string]float64{}}
		s.addPassages(stemmer{})
		return s
	}
	q := query{{stem: "purg", weight: 1}}
	prose, code := q.match(section("Purging deletes messages.\n"), 3), q.match(section("Try this:\n\n```sh\nqueue purge\n```\n"), 3)
	if prose.score <= code.score || code.Sentence != "Try this:" {
		t.Errorf("prose has %.2f, and code %.2f with the quotation %q", prose.score, code.score, code.Sentence)
	}
	words, question := Search("renew certificate"), Search("How do I renew the certificates?")
	if words[0].Name != question[0].Name || words[0].score != question[0].score || len(Search("how do I")) > 0 {
		t.Errorf("the words find %s, and the question %s", words[0].Name, question[0].Name)
	}
}
