package manual

import (
	"bytes"
	"path"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"

	"amqpd/docs"
)

// Contents returns the manual's first page, which lists the others. Its name is "".
func Contents() Page { return Page{Text: docs.Contents} }

// HTML returns the page as a fragment of HTML. Its links are relative, and name other pages without ".md". A link to a file outside
// the manual becomes plain text, because the binary does not contain that file. HTML in the page's source is left out.
func (p Page) HTML() (string, error) {
	source := []byte(p.Text)
	markdown := goldmark.New(goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))))
	document := markdown.Parser().Parse(text.NewReader(source))
	var dead []*ast.Link
	err := ast.Walk(document, func(node ast.Node, entering bool) (ast.WalkStatus, error) {
		if heading, is := node.(*ast.Heading); is && entering {
			heading.SetAttributeString("id", Anchor(string(heading.Lines().Value(source))))
		}
		if link, is := node.(*ast.Link); is && entering {
			destination, exists := p.resolve(string(link.Destination))
			link.Destination = []byte(destination)
			if !exists {
				dead = append(dead, link)
			}
		}
		return ast.WalkContinue, nil
	})
	if err != nil {
		return "", err
	}
	for _, link := range dead {
		p.unlink(link)
	}
	var out bytes.Buffer
	err = markdown.Renderer().Render(&out, source, document)
	return out.String(), err
}

// resolve returns the address in the served manual for the destination of a link on this page, and whether there is one.
func (p Page) resolve(destination string) (address string, exists bool) {
	file, anchor, hasAnchor := strings.Cut(destination, "#")
	if file == "" || strings.Contains(file, ":") { // a heading of this page, or another site
		return destination, true
	}
	if hasAnchor {
		anchor = "#" + anchor
	}
	name := path.Join(path.Dir(p.Name), file)
	if name == "README.md" {
		return path.Dir(file) + "/" + anchor, true
	}
	if _, err := docs.Pages.ReadFile(name); err != nil {
		return file, false
	}
	return strings.TrimSuffix(file, ".md") + anchor, true
}

// unlink replaces a link to a file of the source tree with the link's text, followed by the file's path.
func (p Page) unlink(link *ast.Link) {
	parent := link.Parent()
	for link.HasChildren() {
		parent.InsertBefore(parent, link, link.FirstChild())
	}
	file := path.Join("docs", path.Dir(p.Name), string(link.Destination))
	parent.ReplaceChild(parent, link, ast.NewString([]byte(" ("+file+" in the source)")))
}
