// Package textfile reads files written by people and their editors. It accepts UTF-16 and byte-order
// marks, as saved on Windows, and JSON with comments and trailing commas.
package textfile
