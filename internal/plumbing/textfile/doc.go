// Package textfile reads files written by people and their editors. A file is UTF-8, unless a byte-order mark says that it is
// UTF-16, as Windows PowerShell saves it. No encoding is guessed. JSON may have comments and trailing commas.
package textfile
