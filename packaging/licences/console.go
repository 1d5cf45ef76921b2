package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
)

const (
	vendorDir   = "web/static/vendor"
	vendorTable = "VERSIONS.md"
)

// vendorRow matches a row of the table, and captures the file, its package, the version and the licence file.
var vendorRow = regexp.MustCompile("(?m)^\\| `([^`]+)` \\| ([^,|]+)[^|]* \\| ([^|]+) \\| [^|`]*`([^`]+)` \\|")

// consoleComponents returns the libraries and fonts of the console. Every vendored file needs a row in the table.
func consoleComponents() ([]component, error) {
	vendor := os.DirFS(vendorDir)
	table, err := fs.ReadFile(vendor, vendorTable)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", vendorDir, err)
	}
	var components []component
	var errs []error
	listed := map[string]bool{vendorTable: true}
	for _, row := range vendorRow.FindAllStringSubmatch(string(table), -1) {
		file, licence := row[1], row[4]
		name := fmt.Sprintf("%s %s, in the console", row[2], row[3])
		listed[file] = true
		listed[licence] = true
		if slices.ContainsFunc(components, func(c component) bool { return c.name == name && c.texts[0].file == licence }) {
			continue
		}
		body, err := fs.ReadFile(vendor, licence)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		found := text{licence, string(body)}
		components = append(components, component{name: name, texts: []text{found}})
		errs = append(errs, checkLicence(name, found))
	}
	err = fs.WalkDir(vendor, ".", func(path string, d fs.DirEntry, err error) error {
		// Files such as .DS_Store are not embedded in the binary.
		if err == nil && !d.IsDir() && d.Name()[0] != '.' && !listed[path] {
			errs = append(errs, fmt.Errorf("%s/%s has no row in %s that names its licence file", vendorDir, path, vendorTable))
		}
		return err
	})
	return components, errors.Join(append(errs, err)...)
}
