package web

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"amqpd/web/manual"
)

// A reader who begins at the contents reaches every page, and every link, picture and style sheet on the way exists.
func TestManual_HasNoDeadLinks(t *testing.T) {
	h := Handler()
	reference := regexp.MustCompile(`<(?:a|img|link|script) [^>]*(?:href|src)="([^"]*)"`)
	bodies := map[string]string{}
	for next := []*url.URL{{Path: "/manual/"}}; len(next) > 0; next = next[1:] {
		at := next[0]
		if _, seen := bodies[at.Path]; !seen {
			w := get(t, h, at.Path)
			if w.Code != http.StatusOK {
				t.Errorf("%s gives %d", at.Path, w.Code)
			}
			bodies[at.Path] = ""
			if strings.HasPrefix(at.Path, "/manual/") {
				bodies[at.Path] = w.Body.String()
			}
			for _, m := range reference.FindAllStringSubmatch(bodies[at.Path], -1) {
				if to, err := at.Parse(html.UnescapeString(m[1])); err != nil || to.Scheme == "" {
					next = append(next, to)
				}
			}
		}
		if at.Fragment != "" && !strings.Contains(bodies[at.Path], ` id="`+at.Fragment+`"`) {
			t.Errorf("%s has no such heading", at)
		}
	}
	for _, page := range manual.Pages() {
		body := bodies["/manual/"+page.Name]
		if !strings.Contains(body, "<h1 ") {
			t.Errorf("no link leads to %s", page.Name)
		}
		// The renderer takes a word in angle brackets for HTML, and drops it, unless the word is marked as code.
		if strings.Count(body, "raw HTML omitted") > 2*strings.Count(page.Text, "<!--") {
			t.Errorf("a part of %s is not shown", page.Name)
		}
	}
}

func TestManual_Redirects(t *testing.T) {
	for from, want := range map[string]string{
		"/manual":                "manual/",
		"/manual/upgrade":        "./run/upgrade",
		"/manual/run/upgrade.md": "./../run/upgrade",
		"/manual/run/nothing":    "",
	} {
		w := get(t, Handler(), from)
		if got := w.Header().Get("Location"); got != want || (want == "" && w.Code != http.StatusNotFound) {
			t.Errorf("%s gives %d, and leads to %q", from, w.Code, got)
		}
	}
}

func TestManual_Search(t *testing.T) {
	page := get(t, Handler(), "/manual/search?q="+url.QueryEscape(`poison message "><script>`)).Body.String()
	if !strings.Contains(page, `<li><a href="use/retry-and-delay#`) || strings.Contains(page, "<script>") {
		t.Errorf("the page is %s", page)
	}
	if page := get(t, Handler(), "/manual/search?q=xyzzy").Body.String(); !strings.Contains(page, "No page has these words") {
		t.Errorf("the page is %s", page)
	}
}
