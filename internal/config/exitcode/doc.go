// Package exitcode classifies the errors that end a node or a command, so that a supervisor can tell whether a
// restart may help.
package exitcode
