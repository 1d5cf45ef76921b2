package web

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/base64"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"
)

// Policy is the console's content security policy. Scripts and styles may come only from this node,
// inline code does not run, and no other site may frame the console.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; " +
	"connect-src 'self'; manifest-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"

// mediaTypes maps file extensions to content types. The system's table is not used, because a Windows
// registry may map scripts to text/plain.
var mediaTypes = map[string]string{
	".css":   "text/css; charset=utf-8",
	".html":  "text/html; charset=utf-8",
	".js":    "text/javascript; charset=utf-8",
	".md":    "text/plain; charset=utf-8",
	".png":   "image/png",
	".svg":   "image/svg+xml",
	".woff2": "font/woff2",
}

// file is an embedded file, ready to be sent.
type file struct {
	etag    string
	media   string
	plain   []byte
	gzipped []byte // nil if gzip does not make it smaller
}

// handler serves Files. A file is hashed and compressed on its first request, so that startup costs
// nothing.
type handler struct {
	mu    sync.Mutex
	files map[string]*file
}

// Handler serves the console. It handles GET and HEAD of /, of each embedded file and of the manual, with an ETag,
// gzip if the client accepts it, and Policy. Other paths get 404.
func Handler() http.Handler { return &handler{files: map[string]*file{}} }

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "HEAD, GET, OPTIONS")
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	name := strings.TrimPrefix(path.Clean("/"+r.URL.Path), "/")
	page, inManual := strings.CutPrefix(name+"/", manualDir+"/")
	page = strings.TrimSuffix(page, "/")
	var f *file
	switch {
	case name == manualDir && !strings.HasSuffix(r.URL.Path, "/"): // the relative links need the slash
		redirect(w, manualDir+"/")
		return
	case inManual && page == "search":
		f = newFile(".html", searchPage(r))
	case inManual:
		f = h.file(name, func() (string, []byte) { return manualFile(page) })
	default:
		f = h.file(name, func() (string, []byte) { return consoleFile(name) })
	}
	if f == nil && inManual && manualRedirect(page) != "" {
		redirect(w, manualRedirect(page))
		return
	}
	if f == nil {
		http.NotFound(w, r)
		return
	}
	f.send(w, r)
}

// redirect keeps a relative address as it is. http.Redirect would resolve it, without the path that a proxy has removed.
func redirect(w http.ResponseWriter, relative string) {
	w.Header().Set("Location", relative)
	w.WriteHeader(http.StatusFound)
}

// send responds with the file.
func (f *file) send(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", Policy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-Frame-Options", "DENY")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Content-Type", f.media)
	header.Set("Cache-Control", "no-cache") // always revalidate; usually a 304
	header.Set("Vary", "Accept-Encoding")
	body, etag := f.plain, f.etag
	if f.gzipped != nil && strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		header.Set("Content-Encoding", "gzip")
		body, etag = f.gzipped, etag+"-gzip"
	}
	header.Set("Etag", `"`+etag+`"`)
	// ServeContent handles HEAD, ranges and If-None-Match.
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
}

// file returns the file of a name, or nil. The first request calls load, which returns nil if there is no such file.
func (h *handler) file(name string, load func() (typedName string, content []byte)) *file {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.files[name] == nil {
		if typedName, content := load(); content != nil {
			h.files[name] = newFile(typedName, content)
		}
	}
	return h.files[name]
}

// consoleFile is manualFile for Files.
func consoleFile(name string) (typedName string, content []byte) {
	name = cmp.Or(name, "index.html")
	content, err := fs.ReadFile(Files, name)
	if err != nil {
		return "", nil // no such file, or a directory
	}
	if name == "index.html" {
		content = preloaded(content)
	}
	return name, content
}

// newFile hashes and compresses a file.
func newFile(name string, text []byte) *file {
	sum := sha256.Sum256(text)
	f := &file{etag: base64.RawURLEncoding.EncodeToString(sum[:12]), media: mediaTypes[path.Ext(name)], plain: text}
	if f.media == "" {
		f.media = "text/plain; charset=utf-8"
	}
	var packed bytes.Buffer
	z, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	if err == nil {
		_, err = z.Write(text)
	}
	if err == nil && z.Close() == nil && packed.Len() < len(text) {
		f.gzipped = packed.Bytes()
	}
	return f
}
