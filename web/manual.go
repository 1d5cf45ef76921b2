package web

import (
	"fmt"
	"html"
	"net/http"
	"strings"

	"amqpd/docs"
	"amqpd/web/manual"
)

// The manual's pages are plain HTML, so that they need no login and no script:
//
//	manual/                      the contents
//	manual/run/upgrade#ANCHOR    a page, with the name and the anchor that "amqpd help" takes
//	manual/search?q=WORDS        the search
//	manual/images/…              the pictures
//
// All links are relative, because a proxy may serve the console below any path.

const manualDir = "manual"

// manualFile returns the content of a file of the manual, with a name whose extension gives its type. content is nil if there
// is no such file.
func manualFile(name string) (typedName string, content []byte) {
	if image, err := docs.Images.ReadFile(name); err == nil {
		return name, image
	}
	page := manual.Contents()
	if name != "" {
		found := manual.Find(name)
		if len(found) == 0 || found[0].Name != name {
			return "", nil
		}
		page = found[0]
	}
	body, err := page.HTML()
	if err != nil {
		return "", nil
	}
	return ".html", manualFrame(name, page.Title(), "", body)
}

// manualRedirect returns the relative address of the page that another name stands for, such as one without its folder, or "".
func manualRedirect(name string) string {
	found := manual.Find(name)
	if len(found) == 0 {
		return ""
	}
	return upFrom(name) + found[0].Name
}

// upFrom returns the relative address of the contents, as seen from a page.
func upFrom(name string) string { return "./" + strings.Repeat("../", strings.Count(name, "/")) }

// searchPage returns the sections that match a query.
func searchPage(r *http.Request) []byte {
	query := r.URL.Query().Get("q")
	var body strings.Builder
	fmt.Fprintf(&body, "<h1>Search for “%s”</h1>", html.EscapeString(query))
	matches := manual.Search(query)
	if len(matches) == 0 {
		body.WriteString(`<p>No page has these words. Try others, or look through the <a href="./">contents</a>.</p>`)
	}
	body.WriteString(`<ol class="matches">`)
	for _, m := range matches {
		fmt.Fprintf(&body, `<li><a href="%s">%s</a> <span class="muted">%s</span><p>%s</p></li>`,
			html.EscapeString(m.Name), html.EscapeString(strings.ReplaceAll(m.Title(), "`", "")), html.EscapeString(m.PageTitle), html.EscapeString(m.Sentence))
	}
	body.WriteString("</ol>")
	return manualFrame("search", "Search", query, body.String())
}

// manualFrame returns a whole document with the given body. query fills the search field.
func manualFrame(name, title, query, body string) []byte {
	const frame = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<title>%[2]s · amqpd</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="robots" content="noindex">
<link rel="icon" href="%[1]s../icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="%[1]s../css/base.css">
<link rel="stylesheet" href="%[1]s../css/manual.css">
<script type="module" src="%[1]s../js/manual.js"></script>
</head>
<body class="manual">
<header>
<nav aria-label="Manual"><a class="strong" href="%[1]s">Manual</a> <a href="%[1]s../">Console</a></nav>
<form action="%[1]ssearch" role="search"><input type="search" name="q" value="%[3]s" aria-label="Search the manual" placeholder="Ask a question, or paste an error"></form>
</header>
<main>%[4]s</main>
</body>
</html>
`
	return fmt.Appendf(nil, frame, upFrom(name), html.EscapeString(strings.ReplaceAll(title, "`", "")), html.EscapeString(query), body)
}
