// Package parse turns the text of a setting into its value. The error of a parser completes a sentence that
// begins with the source and the quoted text: `--heartbeat: "soon"` "is not a whole number".
package parse
