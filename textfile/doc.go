// Package textfile reads files that people and their tools have written: as UTF-16
// or with a byte-order mark, as Windows saves them, and JSON with comments and last
// commas, as editors allow it.
package textfile
