// Licences prints the licence texts of amqpd and of all that its binary contains: Go's runtime and standard
// library, the linked modules, and the console's vendored files. The Debian package, the archives and the image
// ship this output as LICENSES.txt. Run it in the root of the repository:
//
//	go run ./packaging/licences
//
// It prints nothing and fails if anything lacks a known licence. test/licences_test.go runs it for every commit.
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// component is amqpd itself, Go, a module or a vendored library.
type component struct {
	name   string // with the version, if there is one
	texts  []text
	module bool // whether the go command can download the source by this name
}

// text is a licence or a notice.
type text struct {
	file string // relative to the component's root
	body string
}

const introduction = `The licences of amqpd and of the software in it

amqpd is under the Apache License 2.0. Its binary also contains the components that are listed below,
each under its own licence. Their licence texts and notices follow the list. The packages that a
container image takes from Debian or Alpine are not listed here.

`

const sourceStatement = `
This module is used without changes, under the Mozilla Public License 2.0. Its source code is available
as the Go module %[1]s, which this command fetches:

    go mod download -json %[1]s
`

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	own, err := os.ReadFile("LICENSE")
	if err != nil {
		return fmt.Errorf("run this program in the root of the repository: %w", err)
	}
	linked, linkedErr := linkedComponents()
	vendored, vendoredErr := consoleComponents()
	if err := errors.Join(linkedErr, vendoredErr); err != nil {
		return err
	}
	amqpd := component{name: "amqpd", texts: []text{{"LICENSE", string(own)}}}
	_, err = os.Stdout.WriteString(render(slices.Concat([]component{amqpd}, linked, vendored)))
	return err
}

// render returns a list of the components, followed by the texts of each.
func render(components []component) string {
	var b strings.Builder
	b.WriteString(introduction)
	for _, c := range components {
		fmt.Fprintf(&b, "  %s: %s\n", c.name, strings.Join(c.licences(), ", "))
	}
	rule := strings.Repeat("=", 80)
	for _, c := range components {
		fmt.Fprintf(&b, "\n%s\n%s\n%s\n", rule, c.name, rule)
		if c.module && slices.Contains(c.licences(), mozilla) {
			fmt.Fprintf(&b, sourceStatement, c.name)
		}
		for _, t := range c.texts {
			fmt.Fprintf(&b, "\n--- %s ---\n\n%s\n", t.file, strings.Trim(t.body, "\r\n"))
		}
	}
	return b.String()
}

// licences returns the names of the known licences in the component's texts.
func (c component) licences() []string {
	var names []string
	for _, t := range c.texts {
		names = append(names, recognize(t.body)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
