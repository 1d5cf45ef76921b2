// Package operation has what the long operations on a broker's data share, such as a backup, a restore or a migration:
// the requests to the node, the output for the operator, and failures with their exit codes.
//
// An operation knows no flags. Package cli reads the command line, and passes the operation a [Run] and its options.
package operation
