package main

import (
	"fmt"
	"regexp"
	"strings"
)

const mozilla = "MPL-2.0"

// known lists the licences under which a dependency may be shipped. Each is recognized by words from its
// grant and not by its title, because other licences mention these titles. Before you add a licence, check
// that shipping its text meets all its conditions.
var known = []struct{ name, grant string }{
	{"Apache-2.0", "each contributor hereby grants to you a perpetual worldwide non exclusive no charge royalty free irrevocable copyright license"},
	{"BSD", "redistribution and use in source and binary forms with or without modification are permitted provided that"},
	{"ISC", "distribute this software for any purpose with or without fee is hereby granted"},
	{"MIT", "permission is hereby granted free of charge to any person obtaining a copy of this software"},
	{mozilla, "each contributor hereby grants you a world wide royalty free non exclusive license a under intellectual property rights"},
	{"OFL-1.1", "permission is hereby granted free of charge to any person obtaining a copy of the font software"},
}

// restrictions are words of terms that are sometimes added to a known licence, and that amqpd cannot accept.
var restrictions = []string{
	"commons clause",
	"business source license",
	"all advertising materials mentioning",
	"general public license as published by",
	"everyone is permitted to copy and distribute verbatim copies", // the start of every GNU licence
}

var word = regexp.MustCompile(`[a-z]+`)

// words returns the words of a text in lower case, so that its layout and punctuation do not matter.
func words(body string) string {
	return strings.Join(word.FindAllString(strings.ToLower(body), -1), " ")
}

// recognize returns the names of the known licences in a text. One file may hold several.
func recognize(body string) []string {
	plain := words(body)
	var names []string
	for _, licence := range known {
		if strings.Contains(plain, licence.grant) {
			names = append(names, licence.name)
		}
	}
	return names
}

// checkLicence returns an error unless the text is a known licence without further restrictions.
func checkLicence(owner string, t text) error {
	plain := words(t.body)
	for _, restriction := range restrictions {
		if strings.Contains(plain, restriction) {
			return fmt.Errorf("%s: %s has terms that amqpd cannot accept: %q", owner, t.file, restriction)
		}
	}
	if len(recognize(t.body)) == 0 {
		return fmt.Errorf("%s: %s is not a known licence; packaging/licences/known.go lists those", owner, t.file)
	}
	return nil
}
