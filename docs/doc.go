// Package docs embeds the manual for amqpd help and the console. The package is here because go:embed cannot name files outside its directory.
package docs

import "embed"

// Pages has the manual's pages for users, in Markdown.
//
//go:embed start use run reference
var Pages embed.FS

// Contents is the page that lists the others, in Markdown.
//
//go:embed README.md
var Contents string

// Images has the pictures that the pages show.
//
//go:embed images
var Images embed.FS
