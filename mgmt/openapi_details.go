package mgmt

import (
	_ "embed"
	"strings"
	"sync"
)

// detailsPage describes the fields of responses in Markdown, which is the format of OpenAPI's descriptions.
// The heading of each section is a comma-separated list of the routes that the section describes.
//
//go:embed openapi_details.md
var detailsPage string

// routeDetails returns the text of detailsPage for each route, such as "GET /api/upgrade".
// Each of a route's sections begins with an empty line.
var routeDetails = sync.OnceValue(func() map[string]string {
	details := map[string]string{}
	for _, section := range strings.Split(detailsPage, "\n## ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		for route := range strings.SplitSeq(heading, ", ") {
			details[route] += "\n\n" + strings.TrimSpace(text)
		}
	}
	return details
})
