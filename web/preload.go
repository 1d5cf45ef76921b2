package web

import (
	"bytes"
	"io/fs"
	"path"
	"regexp"
	"slices"
)

// entries lists the entry points of a first visit: the console itself and its start page.
var entries = []string{"js/app.js", "js/pages/overview.js"}

// importing matches a module's static imports. Modules loaded with import() are fetched on demand.
var importing = regexp.MustCompile(`(?m)^import\b(?:[^'"(]*\bfrom)?\s*["'](\.[^"']+)["']`)

// preloaded returns the index page with a preload link for each module of a first visit, so that the
// browser fetches them in parallel. Otherwise it would discover a module only after parsing the one
// that imports it.
func preloaded(index []byte) []byte {
	var links bytes.Buffer
	for _, name := range modules(Files, entries...) {
		links.WriteString(`<link rel="modulepreload" href="` + name + "\">\n")
	}
	const script = `<script type="module"`
	return bytes.Replace(index, []byte(script), append(links.Bytes(), script...), 1)
}

// modules returns the given modules followed by all their transitive imports.
func modules(files fs.FS, from ...string) []string {
	all := slices.Clone(from)
	for i := 0; i < len(all); i++ {
		text, err := fs.ReadFile(files, all[i])
		if err != nil {
			continue // the browser reports it
		}
		for _, m := range importing.FindAllSubmatch(text, -1) {
			name := path.Join(path.Dir(all[i]), string(m[1]))
			if !slices.Contains(all, name) {
				all = append(all, name)
			}
		}
	}
	return all
}
