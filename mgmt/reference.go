package mgmt

import (
	"bytes"
	"crypto/sha256"
	_ "embed" // the command line tool
	"encoding/base64"
	"html"
	"net/http"
	"strings"
)

// rabbitmqadmin is the command line tool, a Python program.
//
//go:embed cli/rabbitmqadmin
var rabbitmqadmin []byte

// pageStyle is the style sheet of the two pages below.
const pageStyle = `body{font:14px/1.5 system-ui,sans-serif;max-width:70em;margin:2em auto;padding:0 1em}` +
	`table{border-collapse:collapse}td,th{text-align:left;vertical-align:top;padding:.3em .8em;border-bottom:1px solid #8884}` +
	`code{font:13px ui-monospace,monospace}`

// These fragments frame a page.
const (
	pageBegins = `<!DOCTYPE html><html lang="en"><head><meta charset="utf-8"><title>`
	pageStyled = `</title><style>` + pageStyle + `</style></head><body>`
	pageEnds   = `</body></html>`
)

// page responds with an HTML page without scripts.
func (c *call) page(title, body string) error {
	sum := sha256.Sum256([]byte(pageStyle))
	c.w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; style-src 'sha256-"+
		base64.StdEncoding.EncodeToString(sum[:])+"'")
	return c.file("text/html; charset=utf-8", []byte(pageBegins+title+pageStyled+body+pageEnds))
}

// file responds with content of a type other than JSON.
func (c *call) file(media string, content []byte) error {
	c.w.Header().Set("Content-Type", media)
	return c.respond(http.StatusOK, func(e *encoder) { e.Raw(content) })
}

// referencePage handles GET /api/index.html, the API reference generated from the route table.
func referencePage(c *call) error {
	var b strings.Builder
	b.WriteString(`<h1>HTTP API</h1><p>Requests use HTTP Basic authentication, and bodies are JSON. ` +
		`A name in a path is percent-encoded; the virtual host <code>/</code> is <code>%2F</code>. ` +
		`Also available: an <a href="openapi.json">OpenAPI document</a> and ` +
		`<a href="../cli/index.html">a command line tool</a>.</p><table><tr><th>Method<th>Path<th>What<th>Who`)
	for _, r := range c.s.routes {
		b.WriteString("<tr><td>" + r.method + "<td><code>" + html.EscapeString(r.path) + "</code><td>" +
			html.EscapeString(r.doc) + "<td>" + accessTable[r.access].who + "\n")
	}
	b.WriteString("</table>")
	return c.page("HTTP API", b.String())
}

// toolPage handles GET /cli/index.html.
func toolPage(c *call) error {
	return c.page("rabbitmqadmin", `<h1>rabbitmqadmin</h1><p>A command line tool for this API. It needs only Python 3: `+
		`<a href="rabbitmqadmin" download>download it</a>, make it executable and start with</p>`+
		`<p><code>rabbitmqadmin --help</code> and <code>rabbitmqadmin help subcommands</code>.</p>`+
		`<h1 id="manual">The manual</h1><p>This node serves <a href="../manual/">the manual</a> of its version. `+
		`The binary prints it too, without a network or a running node:</p>`+
		`<table><tr><td><code>amqpd help manual</code><td>lists the pages<tr><td><code>amqpd help troubleshooting</code><td>prints a page`+
		`<tr><td><code>amqpd help poison message</code><td>lists the pages that have these words</table>`)
}

// tool handles GET /cli/rabbitmqadmin.
func tool(c *call) error {
	// Puppet compares the version with the node's.
	return c.file("application/octet-stream", bytes.Replace(rabbitmqadmin, []byte("%%VERSION%%"), []byte(c.s.broker.RabbitMQVersion()), 1))
}
